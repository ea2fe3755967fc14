//! Rules for the HTTP servers of a node: their addresses, their users, and properties that would have no effect.

use crate::config::broker;
use crate::config::listeners::{Listener, SecurityProtocol};
use crate::config::reader::Reader;

/// The properties with addresses, and usual ports.
pub(crate) const LISTENERS: [(&str, u16); 4] = [
    ("ottla.http.listener", 8080),
    ("ottla.schema.registry.listener", 8081),
    ("ottla.sql.listener", 8088),
    ("ottla.rest.listener", 8082),
];

/// Checks all HTTP servers.
pub(crate) fn check(reader: &mut Reader<'_>, listeners: &[Listener]) {
    let has_sasl = |listener: &Listener| {
        !listener.is_controller
            && matches!(listener.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    };
    let knows_passwords = listeners.iter().any(has_sasl);
    for (key, port) in LISTENERS {
        let is_set = reader.text(key).is_some_and(|text| !text.trim().is_empty());
        match reader.http_listener(key) {
            Some(listener) => {
                check_effects(reader, key, listener.is_secure);
                check_users(reader, key, knows_passwords);
            }
            None if is_set => {
                let at = reader.at(key);
                reader.problem(format!("{at}: expected HOST:PORT or https://HOST:PORT, such as 127.0.0.1:{port}"));
            }
            None => {}
        }
    }
    check_postgres(reader);
}

fn check_postgres(reader: &mut Reader<'_>) {
    const KEY: &str = "ottla.sql.postgres.listener";
    let Some(text) = reader.text(KEY).filter(|text| !text.trim().is_empty() && !reader.settings.is_default(KEY)) else {
        return;
    };
    let at = reader.at(KEY);
    if text.contains("://") || reader.http_listener(KEY).is_none() {
        reader.problem(format!("{at}: expected HOST:PORT, such as 127.0.0.1:5488"));
    } else if reader.http_listener("ottla.sql.listener").is_none() {
        reader.problem(format!("{at} requires ottla.sql.listener"));
    }
}

/// Refuses users whom nobody knows. Without a file, they are those of a Kafka listener with SASL, who have no roles.
fn check_users(reader: &mut Reader<'_>, key: &str, knows_passwords: bool) {
    let [method, roles, file] = ["authentication.method", "authentication.roles", "java.security.auth.login.config"]
        .map(|name| format!("{key}.{name}"));
    let own = |name: &str| reader.settings.get(name).map_or("", |setting| setting.value.trim());
    if !own(&method).to_ascii_uppercase().contains("BASIC") || !own(&file).is_empty() {
        return;
    }
    let has_roles = !["", "*"].contains(&own(&roles));
    if !knows_passwords {
        let at = reader.at(&method);
        reader
            .problem(format!("{at} requires users: specify a user file in {file}, or add a Kafka listener with SASL"));
    }
    if has_roles {
        let at = reader.at(&roles);
        reader.problem(format!("{at} requires a user file, specified in {file}: cluster users have no roles"));
    }
}

/// Refuses properties of TLS for a server without TLS, and those of users for a server that is open to everybody.
fn check_effects(reader: &mut Reader<'_>, key: &str, is_secure: bool) {
    let own = |name: &str| reader.settings.get(&format!("{key}.{name}")).map_or("", |setting| setting.value.trim());
    let method = own("authentication.method").to_ascii_uppercase();
    let has_users = !["", "NONE"].contains(&&*method);
    let is_default = |value: &str, default: Option<&str>| {
        value.is_empty() || default.is_some_and(|default| default.eq_ignore_ascii_case(value))
    };
    let mut problems = Vec::new();
    let depends =
        |name: &str| name.starts_with("ssl.") || name.starts_with("authentication.") || name.starts_with("java.");
    let rows = broker::HTTP_LISTENERS.iter().filter(|row| depends(row.name));
    for row in rows.filter(|row| !is_default(own(row.name), row.default)) {
        let (has_effect, missing) = match row.name.starts_with("ssl.") {
            true => (is_secure, format!("{key}=https://HOST:PORT")),
            false if row.name.starts_with("java.") => {
                (method.contains("BASIC"), format!("{key}.authentication.method=BASIC"))
            }
            false
                if key == LISTENERS[0].0 && row.name == "authentication.skip.paths" && own(row.name) == "/metrics" =>
            {
                continue;
            }
            false => (has_users, format!("{key}.authentication.method=BASIC")),
        };
        if !has_effect {
            let at = reader.at(&format!("{key}.{}", row.name));
            problems.push(format!("{at} has no effect: set {missing}, or remove the property"));
        }
    }
    problems.into_iter().for_each(|problem| reader.problem(problem));
}
