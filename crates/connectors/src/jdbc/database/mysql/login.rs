//! The parameters of a URL, as the drivers of MySQL and MariaDB read them.

use ottla_connect_api::DataError;

use super::super::super::unserved::UTC_NAMES;
use super::super::super::url::{MYSQL_IDENTITY, MYSQL_TRUSTED, ServerUrl};
use super::super::Credentials;
use super::values::{Reading, ZeroDates};
use crate::database::mysql::{Login, SslMode};

/// Parameters that have an effect.
const PARAMETERS: [&str; 13] = [
    "user",
    "password",
    "sslmode",
    "usessl",
    "requiressl",
    "verifyservercertificate",
    "trustservercertificate",
    "disablesslhostnameverification",
    "serversslcert",
    "trustcertificatekeystoreurl",
    "truststore",
    "clientcertificatekeystoreurl",
    "zerodatetimebehavior",
];
/// Parameters that ask for what is always so: text is UTF-8, rows arrive as they are taken, and inserted rows go
/// together.
const ALWAYS: [&str; 12] = [
    "allowpublickeyretrieval",
    "characterencoding",
    "connectioncollation",
    "defaultfetchsize",
    "rewritebatchedstatements",
    "tcpkeepalive",
    "tinyint1isbit",
    "usebulkstmts",
    "usecursorfetch",
    "useserverprepstmts",
    "useunicode",
    "autoreconnect",
];
/// Parameters with the time zone of the server's moments.
const TIME_ZONES: [&str; 3] = ["servertimezone", "connectiontimezone", "timezone"];

/// Whether a parameter has an effect, or asks for what is always so.
pub(in super::super) fn takes(name: &str, value: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_utc = || UTC_NAMES.iter().any(|utc| utc.eq_ignore_ascii_case(value));
    PARAMETERS.contains(&name.as_str())
        || ALWAYS.contains(&name.as_str())
        || TIME_ZONES.contains(&name.as_str()) && is_utc()
}

/// Reads the parameters of a URL. Their names have any case of letters.
pub(super) fn read(
    url: &ServerUrl,
    credentials: &Credentials,
    is_mariadb: bool,
) -> Result<(Login, Reading), DataError> {
    let parameter = |name: &str| {
        let found = url.parameters.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    };
    for (name, _) in url.parameters.iter().filter(|(name, value)| !takes(name, value)) {
        tracing::warn!(parameter = name, "connection parameter has no effect");
    }
    let text = |own: &Option<String>, name: &str| own.clone().or_else(|| parameter(name).map(str::to_owned));
    let file = |names: &[&str]| names.iter().find_map(|name| parameter(name)).map(str::to_owned);
    let zero_dates = match parameter("zeroDateTimeBehavior").map(|name| name.to_ascii_lowercase().replace('_', "")) {
        None => ZeroDates::Refused,
        Some(name) => match name.as_str() {
            "exception" => ZeroDates::Refused,
            "converttonull" => ZeroDates::Null,
            "round" => ZeroDates::Rounded,
            _ => return Err(DataError::needs_operator(format!("unknown zeroDateTimeBehavior {name}"))),
        },
    };
    let login = Login {
        user: text(&credentials.user, "user"),
        password: text(&credentials.password, "password"),
        database: url.database.clone(),
        ssl_mode: ssl_mode(parameter, is_mariadb)?,
        trusted: file(MYSQL_TRUSTED),
        identity: file(MYSQL_IDENTITY),
        max_packet: None,
    };
    Ok((login, Reading { zero_dates, clock: credentials.clock.clone() }))
}

/// `sslMode`, or what the earlier parameters of the drivers mean together.
fn ssl_mode<'p>(parameter: impl Fn(&str) -> Option<&'p str>, is_mariadb: bool) -> Result<SslMode, DataError> {
    if let Some(name) = parameter("sslMode") {
        return SslMode::parse(name).ok_or_else(|| DataError::needs_operator(format!("unknown sslMode {name}")));
    }
    let is = |name: &str, expected: &str| parameter(name).is_some_and(|value| value.eq_ignore_ascii_case(expected));
    Ok(match parameter("useSSL") {
        _ if is("useSSL", "false") => SslMode::Disabled,
        Some(_) if is_mariadb && is("trustServerCertificate", "true") => SslMode::Required,
        Some(_) if is_mariadb && is("disableSslHostnameVerification", "true") => SslMode::VerifyCa,
        Some(_) if is_mariadb => SslMode::VerifyIdentity,
        _ if is("verifyServerCertificate", "true") => SslMode::VerifyCa,
        _ if is("requireSSL", "true") => SslMode::Required,
        _ => SslMode::Preferred,
    })
}

#[cfg(test)]
mod tests {
    use super::super::super::super::url::DatabaseUrl;
    use super::*;

    fn login(url: &str) -> Result<(Login, Reading), DataError> {
        match url.parse() {
            Ok(DatabaseUrl::Mysql(url)) => read(&url, &Credentials::default(), false),
            Ok(DatabaseUrl::MariaDb(url)) => read(&url, &Credentials::default(), true),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn both_drivers_parameters_choose_the_tls() {
        let cases = [
            ("mysql://db/a", SslMode::Preferred),
            ("mysql://db/a?useSSL=false", SslMode::Disabled),
            ("mysql://db/a?useSSL=true&requireSSL=true", SslMode::Required),
            ("mysql://db/a?useSSL=true&verifyServerCertificate=true", SslMode::VerifyCa),
            ("mysql://db/a?sslMode=VERIFY_IDENTITY", SslMode::VerifyIdentity),
            ("mariadb://db/a?useSsl=true", SslMode::VerifyIdentity),
            ("mariadb://db/a?useSsl=true&trustServerCertificate=true", SslMode::Required),
            ("mariadb://db/a?sslMode=trust", SslMode::Required),
        ];
        for (url, mode) in cases {
            assert_eq!(login(&format!("jdbc:{url}")).unwrap().0.ssl_mode, mode, "{url}");
        }
        assert!(login("jdbc:mysql://db/a?sslMode=maybe").unwrap_err().to_string().contains("maybe"));
    }

    #[test]
    fn user_and_zero_dates_come_from_the_url() {
        let (login, reading) =
            login("jdbc:mysql://db/a?user=shop&password=x&zeroDateTimeBehavior=CONVERT_TO_NULL").unwrap();
        assert_eq!((login.user.as_deref(), login.password.as_deref()), (Some("shop"), Some("x")));
        assert_eq!(reading.zero_dates, ZeroDates::Null);
    }
}
