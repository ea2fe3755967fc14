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
    let sections = [&*format!("{}.KafkaServer", listener.to_ascii_lowercase()), "KafkaServer"];
    login_file::module(&sections, mechanism).map_err(Cause::Sasl)
}

fn jaas(settings: &Settings, listener: &str, mechanism: Mechanism) -> Result<JaasConfig, Cause> {
    optional_jaas(settings, listener, mechanism)?.ok_or_else(|| {
        let property = jaas_property(listener, mechanism);
        let hint =
            if mechanism == Mechanism::Gssapi { " (GSSAPI is the default of `sasl.enabled.mechanisms`)" } else { "" };
        Cause::Sasl(format!("`{property}` is not set{hint}"))
    })
}

/// The text of the property with the users of PLAIN.
pub(super) fn plain_module<'s>(settings: &'s Settings, listener: &str) -> Option<&'s str> {
    settings.of_listener(listener).of_mechanism(Mechanism::Plain.name(), "sasl.jaas.config")
}

pub(super) fn plain_users(
    settings: &Settings,
    listener: &str,
    mechanisms: &[Mechanism],
) -> Result<BTreeMap<String, Secret>, Cause> {
    if !mechanisms.contains(&Mechanism::Plain) {
        return Ok(BTreeMap::new());
    }
    let jaas = jaas(settings, listener, Mechanism::Plain)?;
    Ok(jaas.users().map(|(user, password)| (user.to_owned(), password.clone())).collect())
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

/// How this node logs in to others on a listener. `property` names the mechanism.
pub(super) fn login(settings: &Settings, listener: &str, property: &str) -> Result<LoginSource, Cause> {
    let mechanism = mechanism(settings.of_listener(listener).or_default(property).unwrap_or_default().trim())?;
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
