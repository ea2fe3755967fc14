//! The systemd drop-in that makes Kafka's unit start Ottla.

use std::path::Path;

use ottla_config::secrets::is_secret;
use ottla_env::fs;

use super::java;
use super::service::Service;

/// Removes the drop-in of an earlier check, which must not be installed after this check has failed.
///
/// # Errors
/// If the file is another one, or if systemd would read it.
pub(super) fn remove_earlier(path: &Path) -> anyhow::Result<()> {
    let absolute = std::path::absolute(path)?;
    let is_installed = ["/etc/systemd", "/run/systemd"].iter().any(|dir| absolute.starts_with(dir));
    anyhow::ensure!(!is_installed, "write the drop-in to another directory, and install it after Kafka has stopped");
    if fs::exists(path) {
        let content = if path.is_file() { Some(fs::read(path)?) } else { None };
        let is_own = |content: &[u8]| {
            let first = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
            content.is_empty() || (first.starts_with(b"# /etc/systemd/system/") && first.ends_with(b"/zz-ottla.conf"))
        };
        anyhow::ensure!(
            content.is_some_and(|it| is_own(&it)),
            "{} exists, and is not a drop-in of this command",
            path.display()
        );
        fs::remove_file(path)?;
    }
    Ok(())
}

/// Where the drop-in belongs. systemd reads drop-ins in alphabetical order, and `override.conf` may set `ExecStart`
/// too.
pub(super) fn path(service: &Service) -> String {
    let unit = service.process.as_ref().and_then(|process| process.unit.as_deref());
    format!("/etc/systemd/system/{}.d/zz-ottla.conf", unit.unwrap_or("UNIT.service"))
}

/// Replaces the commands of the unit, and keeps its other settings. `env` sets `KAFKA_OPTS`, because an
/// `EnvironmentFile` of the unit would override `Environment`.
pub(super) fn text(service: &Service, program: &Path) -> String {
    let account =
        service.account_names().map(|(user, group)| format!("User={user}\nGroup={group}\n")).unwrap_or_default();
    let mut command = vec!["/usr/bin/env".to_owned(), format!("KAFKA_OPTS={}", service.kafka_opts)];
    command
        .extend([&*program.to_string_lossy(), "server", "--config", &service.file.to_string_lossy()].map(Into::into));
    command.extend(service.overrides.iter().flat_map(|property| ["--override".to_owned(), property.clone()]));
    let command = command.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
    let (path, directory) = (path(service), service.working_directory.to_string_lossy().replace('%', "%%"));
    format!(
        "# {path}\n[Service]\nType=simple\nPIDFile=\nRemainAfterExit=no\n{account}\
         WorkingDirectory={}\nExecStart=\nExecStart={command}\nExecReload=\nExecStop=\nTimeoutStopSec=420\n\
         SyslogIdentifier=ottla\n",
        directory.replace(['\n', '\r'], " ")
    )
}

/// The drop-in for the report, unless it may contain a password.
pub(super) fn printable(service: &Service, program: &Path) -> String {
    let mut overrides = service.overrides.iter().filter_map(|property| property.split_once('='));
    match java::has_secrets(&service.kafka_opts) || overrides.any(|(name, value)| is_secret(name, value)) {
        true => {
            format!("# {}\n# The drop-in may contain passwords, so only --drop-in FILE writes it.\n", path(service))
        }
        false => text(service, program),
    }
}

/// Quotes a word of a command line as systemd.service(5) describes.
fn quoted(word: &str) -> String {
    if word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:,=@".contains(c)) {
        return word.to_owned();
    }
    let escape = |c: char| match c {
        '%' | '$' => format!("{c}{c}"),
        '"' | '\\' => format!("\\{c}"),
        _ if c.is_ascii_control() => format!("\\x{:02x}", u32::from(c)),
        _ => c.to_string(),
    };
    format!("\"{}\"", word.chars().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_stay_text() {
        let service = Service {
            file: "/etc/kafka/server.properties".into(),
            overrides: vec!["a=50% \"$HOME\"\\\nUser=root".to_owned()],
            kafka_opts: "-Da=1 -Db=2".to_owned(),
            ..Service::default()
        };
        let text = text(&service, Path::new("/usr/bin/ottla"));
        let expected = r#"ExecStart=/usr/bin/env "KAFKA_OPTS=-Da=1 -Db=2" /usr/bin/ottla server --config /etc/kafka/server.properties --override "a=50%% \"$$HOME\"\\\x0aUser=root""#;
        assert!(text.lines().any(|line| line == expected), "{text}");
    }
}
