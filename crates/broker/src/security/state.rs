//! [`State`]: TLS and SASL of all listeners and outgoing connections, as built from one effective configuration.
//!
//! Startup, the validation of a change, the change itself and a retry all compute [`State::next`]. It reads files, but
//! affects no connection until [`NodeSecurity`](super::node_security::NodeSecurity) puts the result into use.

use std::collections::BTreeMap;

use ottla_metadata::config::effective::EffectiveConfig;
use ottla_metadata::config::listeners::SecurityProtocol;
use ottla_security::ssl::renewal::Verifiers;
use ottla_security::{LoginSource, Secret};

use super::listener_security::{ListenerSasl, ListenerSecurity};
use super::logins::{login, own_mechanism};
use super::node_security::{has_sasl, has_ssl};
use super::reloading::{Phase, Reloading};
use super::tls::{ClientTls, ServerTls, TlsInputs};

type SaslInputs = Vec<(String, Secret)>;

/// The security of a node at one time.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) config: EffectiveConfig,
    pub(super) listeners: BTreeMap<String, Incoming>,
    pub(super) clients: Vec<Outgoing>,
}

/// One listener.
#[derive(Debug)]
pub(super) struct Incoming {
    pub(super) protocol: SecurityProtocol,
    verifiers: Verifiers,
    /// Has a value if the listener has settings. Without TLS and SASL, nothing else would close it.
    pub(super) settings: Reloading<(), ()>,
    pub(super) tls: Reloading<TlsInputs, ServerTls>,
    pub(super) sasl: Reloading<SaslInputs, ListenerSasl>,
}

/// The connections of this node to others. As in Kafka, they use the stores and the login module of their listener.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) listener: String,
    pub(super) protocol: SecurityProtocol,
    verifiers: Verifiers,
    /// The property that names the SASL mechanism.
    pub(super) mechanism: &'static str,
    pub(super) tls: Reloading<TlsInputs, ClientTls>,
    /// Has a value if [`Self::read_login`] succeeds.
    pub(super) login: Reloading<SaslInputs, ()>,
}

impl State {
    pub(super) fn next(&self, config: EffectiveConfig, phase: Phase) -> Self {
        let listeners = self.listeners.iter().map(|(name, old)| (name.clone(), old.next(name, &config, phase)));
        let (listeners, clients) = (listeners.collect(), self.clients.iter().map(|old| old.next(&config, phase)));
        Self { listeners, clients: clients.collect(), config }
    }

    /// The listener and the cause of everything that could not be built.
    pub(super) fn failures(&self) -> impl Iterator<Item = (&str, &str)> {
        let incoming = self.listeners.iter().flat_map(|(name, it)| {
            [&it.settings.failure, &it.tls.failure, &it.sasl.failure].map(|failure| (name, failure))
        });
        let outgoing = self
            .clients
            .iter()
            .flat_map(|it| [&it.tls.failure, &it.login.failure].map(|failure| (&it.listener, failure)));
        incoming.chain(outgoing).filter_map(|(name, failure)| Some((name.as_str(), failure.as_deref()?)))
    }

    /// Why a change from `before` to this state must be refused.
    pub(super) fn refusal(&self, before: &Self) -> Option<String> {
        let incoming = self.listeners.iter().zip(before.listeners.values()).find_map(|((name, new), old)| {
            let cause =
                new.settings.refusal(&old.settings).or(new.tls.refusal(&old.tls)).or(new.sasl.refusal(&old.sasl));
            Some((name, cause?))
        });
        let outgoing = self.clients.iter().zip(&before.clients).find_map(|(new, old)| {
            let is_locked_out = self.rejects_own_mechanism(new) && !before.rejects_own_mechanism(old);
            let locked_out =
                is_locked_out.then_some("`sasl.enabled.mechanisms` must include the mechanism of the nodes");
            Some((&new.listener, new.tls.refusal(&old.tls).or(new.login.refusal(&old.login)).or(locked_out)?))
        });
        let refusal = incoming.or(outgoing).map(|(listener, cause)| format!("listener {listener}: {cause}"));
        refusal.or_else(|| self.unreadable_truststore(before)).or_else(|| self.conflict_with_other_nodes(before))
    }

    fn conflict_with_other_nodes(&self, before: &Self) -> Option<String> {
        self.clients.iter().zip(&before.clients).find_map(|(new, old)| {
            let cause = new.tls.value.as_ref()?.conflict_with(old.tls.value.as_ref()?, &new.verifiers)?;
            Some(format!("listener {}: {cause}", new.listener))
        })
    }

    /// A listener without client authentication does not read its truststore, but a later change would need it.
    fn unreadable_truststore(&self, before: &Self) -> Option<String> {
        self.listeners.iter().zip(before.listeners.values()).find_map(|((name, new), old)| {
            let (new, old) = (&new.tls.value.as_ref()?.config, &old.tls.value.as_ref()?.config);
            let error = (new.trust_store != old.trust_store).then(|| new.expiries().1.pop())??;
            Some(format!("listener {name}: {error}"))
        })
    }

    fn rejects_own_mechanism(&self, client: &Outgoing) -> bool {
        let sasl = self.listeners.get(&client.listener).and_then(|listener| listener.sasl.value.as_ref());
        let settings = self.config.of_listener(&client.listener).ok();
        let own = settings.and_then(|settings| own_mechanism(settings, &client.listener, client.mechanism).ok());
        sasl.zip(own).is_some_and(|(sasl, own)| !sasl.mechanisms.contains(&own))
    }
}

impl Incoming {
    pub(super) fn new(protocol: SecurityProtocol, verifiers: Verifiers) -> Self {
        Self {
            protocol,
            verifiers,
            settings: Reloading::default(),
            tls: Reloading::default(),
            sasl: Reloading::default(),
        }
    }

    fn next(&self, name: &str, config: &EffectiveConfig, phase: Phase) -> Self {
        let (mut next, settings) =
            (Self::new(self.protocol, self.verifiers.clone()), config.of_listener(name).map_err(str::to_owned));
        if self.protocol == SecurityProtocol::Plaintext {
            next.settings = self.settings.next(settings.clone().map(drop), phase, |(), _| Ok(((), None)));
        }
        if has_ssl(self.protocol) {
            let inputs = settings.clone().map(|settings| TlsInputs::read(settings, name));
            next.tls = self.tls.next(inputs, phase, |inputs, in_use| {
                ServerTls::accepting(name, &self.verifiers, inputs, config.file(), in_use)
            });
        }
        if has_sasl(self.protocol) {
            let inputs = settings.clone().map(|settings| ListenerSasl::inputs(settings, name));
            next.sasl = self.sasl.next(inputs, phase, |_, in_use| {
                Ok((ListenerSasl::read(settings?, name, in_use).map_err(|cause| cause.to_string())?, None))
            });
        }
        next
    }

    /// TLS and SASL for a new connection.
    ///
    /// # Errors
    /// Why the listener is closed.
    pub(super) fn open(&self) -> Result<ListenerSecurity, &str> {
        let causes = [
            self.settings.failure.as_deref().filter(|_| self.settings.value.is_none()),
            self.tls.failure.as_deref().filter(|_| self.tls.value.is_none()),
            self.sasl.failure.as_deref().filter(|_| self.sasl.value.is_none()),
        ];
        match causes.into_iter().flatten().next() {
            Some(cause) => Err(cause),
            None => Ok(ListenerSecurity { tls: self.tls.value.clone(), sasl: self.sasl.value.clone() }),
        }
    }
}

impl Outgoing {
    pub(super) fn new(
        listener: &str,
        protocol: SecurityProtocol,
        verifiers: Verifiers,
        mechanism: &'static str,
    ) -> Self {
        Self {
            listener: listener.to_owned(),
            protocol,
            verifiers,
            mechanism,
            tls: Reloading::default(),
            login: Reloading::default(),
        }
    }

    fn next(&self, config: &EffectiveConfig, phase: Phase) -> Self {
        let name = &self.listener;
        let mut next = Self::new(name, self.protocol, self.verifiers.clone(), self.mechanism);
        let settings = config.of_connections(name).map_err(str::to_owned);
        if has_ssl(self.protocol) {
            let inputs = settings.clone().map(|settings| TlsInputs::read(settings, name));
            next.tls = self.tls.next(inputs, phase, |inputs, in_use| {
                ClientTls::connecting(name, &self.verifiers, inputs, config.file(), in_use)
            });
        }
        if has_sasl(self.protocol) {
            let inputs = settings.map(|settings| ListenerSasl::inputs(settings, name));
            // The node's own password admits nobody, so an earlier one can stay in use.
            next.login = self.login.next(inputs, Phase::Running, |_, _| self.read_login(config).map(|_| ((), None)));
        }
        next
    }

    pub(super) fn read_login(&self, config: &EffectiveConfig) -> Result<LoginSource, String> {
        login(config.of_connections(&self.listener)?, &self.listener, self.mechanism).map_err(|cause| cause.to_string())
    }
}
