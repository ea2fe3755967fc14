//! What becomes of the options of Kafka's JVM.

use std::collections::BTreeMap;

use ottla_metadata::config::BrokerConfig;

use super::report::{Effect, Report};

/// The system properties that Ottla reads from `KAFKA_OPTS`.
const APPLIED: [&str; 2] = ["java.security.auth.login.config", "java.security.krb5.conf"];
/// Prefixes of the system properties that can restrict who is admitted.
const OF_SECURITY: [&str; 7] = [
    "com.sun.net.ssl.",
    "com.sun.security.",
    "java.security.",
    "javax.net.ssl.",
    "jdk.certpath.",
    "jdk.tls.",
    "sun.security.",
];
/// Those of them that do not, or that only restrict what Ottla lacks.
const HARMLESS: [&str; 6] = ["StorePassword", ".debug", ".egd", ".ephemeralDHKeySize", "Renegotiation", ".jgss.native"];

/// Adds the options that the JVM takes from its environment, in the order of their precedence.
pub(super) fn with_those_of_environment(options: Vec<String>, environment: &BTreeMap<String, String>) -> Vec<String> {
    let of = |name: &str| environment.get(name).into_iter().flat_map(|all| all.split_whitespace().map(str::to_owned));
    of("JAVA_TOOL_OPTIONS").chain(of("JDK_JAVA_OPTIONS")).chain(options).chain(of("_JAVA_OPTIONS")).collect()
}

fn properties(options: &[String]) -> impl Iterator<Item = (&str, &str)> {
    let all = options.iter().filter_map(|option| option.strip_prefix("-D"));
    all.map(|property| property.split_once('=').unwrap_or((property, "")))
}

fn is_of_security(name: &str) -> bool {
    OF_SECURITY.iter().any(|prefix| name.starts_with(prefix)) && !APPLIED.contains(&name)
}

/// The `KAFKA_OPTS` for Ottla: the system properties that it reads, and those that the JAAS file refers to. A value
/// that the variable cannot hold is omitted. `read` returns the text of a file.
pub(super) fn kafka_opts(options: &[String], read: impl Fn(&str) -> Option<String>) -> String {
    let all: BTreeMap<&str, &str> = properties(options).collect();
    let path = all.get(APPLIED[0]).map(|path| path.trim_start_matches('=').trim_start_matches("file:"));
    let jaas = path.and_then(read).unwrap_or_default();
    let needed = all.iter().filter(|(name, value)| {
        let is_read = APPLIED.contains(name) || name.starts_with("aws.") || jaas.contains(&format!("${{{name}}}"));
        is_read && !value.contains(|c: char| c.is_whitespace() || "\"'".contains(c))
    });
    needed.map(|(name, value)| format!("-D{name}={value}")).collect::<Vec<_>>().join(" ")
}

/// Whether `KAFKA_OPTS` has a system property that may be a password.
pub(super) fn has_secrets(kafka_opts: &str) -> bool {
    let options: Vec<String> = kafka_opts.split_whitespace().map(str::to_owned).collect();
    properties(&options).any(|(name, _)| !APPLIED.contains(&name))
}

/// The host and port of Prometheus's JMX exporter: `-javaagent:JAR=[HOST:]PORT:RULES`.
pub(super) fn exporter_address(option: &str) -> Option<(&str, u16)> {
    let (jar, arguments) = option.strip_prefix("-javaagent:")?.split_once('=')?;
    let address = arguments.rsplit_once(':').filter(|_| jar.contains("prometheus") || jar.contains("jmx"))?.0;
    let (host, port) = address.rsplit_once(':').unwrap_or(("0.0.0.0", address));
    Some((host, port.parse().ok()?))
}

pub(super) fn check(options: &[String], config: &BrokerConfig, report: &mut Report) {
    let metrics_port = config.ottla_http_listener.as_ref().map(|listener| listener.bind.port);
    let listener = |address: &str| format!("--set ottla.http.listener={address} --set ottla.console.access=none");
    for option in options.iter().filter(|option| option.starts_with("-javaagent:")) {
        let agent = option.split('=').next().unwrap_or_default();
        match exporter_address(option) {
            Some((_, port)) if metrics_port == Some(port) => {
                let seen = "metrics of the JVM are gone, and Prometheus must address the node by IP address, by an \
                            advertised host name, or by one in ottla.console.hosts";
                report.add(Effect::Changes, "metrics", seen);
            }
            Some((host, port)) => {
                report.add(Effect::Stops, "metrics", format!("the JMX exporter on port {port}")).remedy(
                    "add to this command, with --set ottla.metrics.names=confluent for Confluent's dashboards",
                    listener(&format!("{host}:{port}")),
                )
            }
            None => report.add_all(Effect::Stops, "java-agent", [format!("the Java agent {agent}")]),
        }
    }
    if let Some((_, port)) = properties(options).find(|(name, _)| *name == "com.sun.management.jmxremote.port") {
        let finding =
            report.add(Effect::Stops, "jmx", format!("JMX on port {port}; Ottla serves metrics to Prometheus"));
        if metrics_port.is_none() {
            finding.remedy("add to this command", listener("0.0.0.0:8080"));
        }
    }
    if properties(options).any(|(name, _)| name == "kafka.logs.dir") {
        report.add(Effect::Stops, "log4j", "server.log and the other Log4j files; Ottla logs to standard error");
    }
    let uses_security = config.listeners.iter().any(|listener| listener.protocol.name() != "PLAINTEXT");
    let matters = |name: &str| uses_security && is_of_security(name) && !HARMLESS.iter().any(|end| name.ends_with(end));
    for (name, value) in properties(options).filter(|(name, _)| matters(name)) {
        if name.ends_with(".checkRevocation") && value.eq_ignore_ascii_case("true") {
            let seen = format!("Kafka runs with -D{name}, but Ottla would admit revoked certificates");
            report
                .add(Effect::Blocks, "java-security", seen)
                .remedy("deny their principals with ACLs, and remove the option", "");
        } else {
            report.add(
                Effect::Changes,
                "java-security",
                format!("-D{name} has no effect, so Ottla may admit other clients"),
            );
        }
    }
    if let Some(file) = options.iter().find(|option| option.starts_with('@')) {
        report.not_checked.push(format!("the Java options in {file}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ottla_gets_only_the_properties_that_it_needs() {
        let given = ["-Xmx1G", "-Dtoken=t", "-Dspaced=a b", "-Djava.security.auth.login.config==/j"].map(str::to_owned);
        let environment = BTreeMap::from([("JAVA_TOOL_OPTIONS".to_owned(), "-Dpassword=p".to_owned())]);
        let options = with_those_of_environment(given.to_vec(), &environment);
        let needed = kafka_opts(&options, |path| (path == "/j").then(|| "${password} ${spaced}".to_owned()));
        assert_eq!(needed, "-Djava.security.auth.login.config==/j -Dpassword=p");
        assert!(has_secrets(&needed) && !has_secrets("-Djava.security.krb5.conf=/k"));
    }

    #[test]
    fn the_address_of_the_exporter_is_found() {
        for (arguments, expected) in [
            ("jmx_prometheus_javaagent-1.0.jar=7071:/etc/rules.yml", Some(("0.0.0.0", 7071))),
            ("jmx_prometheus_javaagent.jar=[::1]:7071:rules.yml", Some(("[::1]", 7071))),
            ("jolokia.jar=port=8778,host=a:1:2", None),
        ] {
            assert_eq!(exporter_address(&format!("-javaagent:/opt/{arguments}")), expected);
        }
    }
}
