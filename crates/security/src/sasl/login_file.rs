//! The login configuration of the process: the file that Java's option `-Djava.security.auth.login.config=…` names in
//! `KAFKA_OPTS`, as for Apache Kafka. It has a section for servers and one for clients, with a login module for each
//! mechanism.
//!
//! ```text
//!   KafkaServer { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true …; };
//!   KafkaClient { com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true; };
//! ```

use ottla_env::fs;

use super::Mechanism;
use super::jaas::JaasConfig;

const FILE: &str = "java.security.auth.login.config";

/// The value of a system property of Java in `KAFKA_OPTS`.
#[must_use]
pub fn java_option(name: &str) -> Option<String> {
    option_of(&std::env::var("KAFKA_OPTS").ok()?, name)
}

fn option_of(options: &str, name: &str) -> Option<String> {
    let value = |word: &str| {
        let word = word.trim_matches(['"', '\'']);
        let (key, value) = word.strip_prefix("-D")?.split_once('=')?;
        // A second `=` makes Java ignore other login configurations.
        let value = if name == FILE { value.trim_start_matches('=') } else { value };
        (key == name).then(|| value.trim_matches(['"', '\'']).to_owned())
    };
    options.split_whitespace().filter_map(value).next_back().filter(|value| !value.is_empty())
}

/// The login module of a mechanism in the first of these sections that the file has. `None` without a file or a module.
///
/// # Errors
/// If the file cannot be read or parsed. The message has no secrets.
pub fn module(sections: &[&str], mechanism: Mechanism) -> Result<Option<JaasConfig>, String> {
    module_of_class(sections, mechanism.login_module())
}

/// As [`module`], by the name of the class without its package.
#[doc(hidden)]
pub fn module_of_class(sections: &[&str], class: &str) -> Result<Option<JaasConfig>, String> {
    Ok(modules(sections)?.into_iter().find(|module| module.simple_module() == class))
}

/// All login modules in the first of these sections that the file has. As in Java, `${name}` in a value is replaced
/// with the system property.
#[doc(hidden)]
pub fn modules(sections: &[&str]) -> Result<Vec<JaasConfig>, String> {
    let Some(path) = path() else { return Ok(Vec::new()) };
    let refused = |cause: &dyn std::fmt::Display| format!("{path}, specified by `{FILE}` in KAFKA_OPTS: {cause}");
    let text = ottla_config::text::read(&path, fs::read).map_err(|error| refused(&error))?;
    for section in sections {
        if let Some(mut modules) = JaasConfig::modules(&text, section).map_err(|error| refused(&error))? {
            modules.iter_mut().for_each(|module| module.map_values(|value| expand(value, java_option)));
            return Ok(modules);
        }
    }
    Ok(Vec::new())
}

/// The path of the file, if `KAFKA_OPTS` names one.
#[doc(hidden)]
#[must_use]
pub fn path() -> Option<String> {
    java_option(FILE).map(|path| path.strip_prefix("file:").unwrap_or(&path).to_owned())
}

/// Replaces each `${name}` whose property is set.
fn expand(value: &str, property: impl Fn(&str) -> Option<String>) -> String {
    let mut parts = value.split("${");
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once('}').and_then(|(name, rest)| Some((property(name)?, rest))) {
            Some((found, rest)) => expanded.extend([&found, rest]),
            None => expanded.extend(["${", part]),
        }
    }
    expanded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_properties_are_expanded() {
        let expanded = |value| expand(value, |name| option_of("-Da==1 -Db.c=${a}", name));
        assert_eq!(expanded("x${a}y${b.c}"), "x=1y${a}");
        assert_eq!(expanded("${other}$a${a"), "${other}$a${a");
    }

    #[test]
    fn options_are_found_among_those_of_java() {
        let options =
            "-Xmx1G -Djava.security.krb5.conf=/etc/krb5.conf '-Djava.security.auth.login.config==/etc/kafka/jaas.conf'";
        assert_eq!(option_of(options, FILE).as_deref(), Some("/etc/kafka/jaas.conf"));
        assert_eq!(option_of(options, "java.security.krb5.conf").as_deref(), Some("/etc/krb5.conf"));
        assert_eq!(option_of(options, "java.security"), None);
    }
}
