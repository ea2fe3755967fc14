//! Login modules of listeners: users of PLAIN, the keytab for GSSAPI, and how this node logs in to others.
//!
//! ```text
//!   listener.name.clients.gssapi.sasl.jaas.config     this listener and mechanism
//!   gssapi.sasl.jaas.config                           all listeners
//!   KAFKA_OPTS: clients.KafkaServer, KafkaServer      the login configuration of the process
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metadata::config::Settings;
use ottla_security::sasl::jaas::JaasConfig;
use ottla_security::sasl::kerberos::{KerberosLogin, KerberosService, TicketSettings, Tickets};
use ottla_security::sasl::{Login, Mechanism, login_file};
use ottla_security::{LoginSource, Secret};

use super::bearer::token_source;
use super::node_security::Cause;

pub(super) fn mechanism(name: &str) -> Result<Mechanism, Cause> {
    Mechanism::from_name(name).ok_or_else(|| {
        let all = Mechanism::ALL.map(Mechanism::name).join(", ");
        Cause::Sasl(format!("the SASL mechanism {name} is not supported; supported mechanisms: {all}"))
    })
}

fn jaas_property(listener: &str, mechanism: Mechanism) -> String {
    format!("listener.name.{listener}.{mechanism}.sasl.jaas.config").to_ascii_lowercase()
}

/// The login module of a mechanism on a listener, if one is configured.
pub(super) fn optional_jaas(
    settings: &Settings,
    listener: &str,
    mechanism: Mechanism,
) -> Result<Option<JaasConfig>, Cause> {
    if let Some(text) = settings.of_listener(listener).of_mechanism(mechanism.name(), "sasl.jaas.config") {
        let property = jaas_property(listener, mechanism);
        return JaasConfig::parse(text).map(Some).map_err(|error| Cause::Jaas { property, error });
    }
    let modules = file_modules(listener).map_err(Cause::Sasl)?;
    Ok(modules.into_iter().find(|module| module.simple_module() == mechanism.login_module()))
}

/// The login modules of a listener in the JAAS file.
///
/// # Errors
/// If the file cannot be read or parsed.
#[doc(hidden)]
pub fn file_modules(listener: &str) -> Result<Vec<JaasConfig>, String> {
    login_file::modules(&[&format!("{}.KafkaServer", listener.to_ascii_lowercase()), "KafkaServer"])
}

fn jaas(settings: &Settings, listener: &str, mechanism: Mechanism) -> Result<JaasConfig, Cause> {
    optional_jaas(settings, listener, mechanism)?.ok_or_else(|| {
        let property = jaas_property(listener, mechanism);
        let hint =
            if mechanism == Mechanism::Gssapi { " (GSSAPI is the default of `sasl.enabled.mechanisms`)" } else { "" };
        let file = match login_file::path() {
            Some(path) => format!("{path} has no {} for this listener", mechanism.login_module()),
            None => "KAFKA_OPTS names no JAAS file with -Djava.security.auth.login.config".to_owned(),
        };
        Cause::Sasl(format!("`{property}` is not set{hint}, and {file}"))
    })
}

/// The users of PLAIN. As in Kafka, all modules of a JAAS file count, and the first one with a user has the password.
pub(super) fn plain_users(
    settings: &Settings,
    listener: &str,
    mechanisms: &[Mechanism],
) -> Result<BTreeMap<String, Secret>, Cause> {
    if !mechanisms.contains(&Mechanism::Plain) {
        return Ok(BTreeMap::new());
    }
    let mut modules = vec![jaas(settings, listener, Mechanism::Plain)?];
    if settings.of_listener(listener).of_mechanism(Mechanism::Plain.name(), "sasl.jaas.config").is_none() {
        modules = file_modules(listener).map_err(Cause::Sasl)?;
        modules.retain(|module| module.simple_module() == Mechanism::Plain.login_module());
    }
    let users = modules.iter().rev().flat_map(JaasConfig::users);
    Ok(users.map(|(user, password)| (user.to_owned(), password.clone())).collect())
}

/// Reads the keytab of a listener; `None` if it has no GSSAPI.
pub(super) fn kerberos(
    settings: &Settings,
    listener: &str,
    mechanisms: &[Mechanism],
) -> Result<Option<Arc<KerberosService>>, Cause> {
    if !mechanisms.contains(&Mechanism::Gssapi) {
        return Ok(None);
    }
    let login = ticket_settings(settings, listener)?.login;
    let rules = of_kerberos(settings, listener, "sasl.kerberos.principal.to.local.rules").unwrap_or("DEFAULT");
    Ok(Some(Arc::new(KerberosService::new(&login, rules)?)))
}

/// The value of a property for GSSAPI on a listener, with the prefix of the mechanism or without it.
fn of_kerberos<'s>(settings: &'s Settings, listener: &str, name: &str) -> Option<&'s str> {
    let of_listener = settings.of_listener(listener);
    of_listener.of_mechanism(Mechanism::Gssapi.name(), name).or_else(|| of_listener.or_default(name))
}

fn ticket_settings(settings: &Settings, listener: &str) -> Result<TicketSettings, Cause> {
    let login = KerberosLogin::from_jaas(&jaas(settings, listener, Mechanism::Gssapi)?)?;
    Ok(TicketSettings::read(login, |name| of_kerberos(settings, listener, name))?)
}

/// The mechanism with which this node logs in to others on a listener.
pub(super) fn own_mechanism(settings: &Settings, listener: &str, property: &str) -> Result<Mechanism, Cause> {
    mechanism(settings.of_listener(listener).or_default(property).unwrap_or_default().trim())
}

/// How this node logs in to others on a listener. `property` names the mechanism.
pub(super) fn login(settings: &Settings, listener: &str, property: &str) -> Result<LoginSource, Cause> {
    let mechanism = own_mechanism(settings, listener, property)?;
    let missing = || {
        Cause::Sasl(format!(
            "the {mechanism} login module requires `username` and `password`: this node uses them to authenticate to other nodes"
        ))
    };
    match mechanism {
        Mechanism::OAuthBearer => {
            token_source(settings, listener, jaas(settings, listener, mechanism).ok().as_ref()).map(LoginSource::Token)
        }
        Mechanism::Gssapi => Ok(LoginSource::Tickets(Tickets::shared(ticket_settings(settings, listener)?)?)),
        Mechanism::Plain | Mechanism::Scram(_) => {
            let login = Login::from_jaas(mechanism, &jaas(settings, listener, mechanism)?);
            login.map(LoginSource::Fixed).ok_or_else(missing)
        }
    }
}
