//! The requests that take a node out of a cluster: cordons (KIP-1066), and the removal of registrations.

use ottla_protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;
use ottla_protocol::messages::unregister_broker_request::UnregisterBrokerRequest;
use ottla_protocol::messages::unregister_controller_request::UnregisterControllerRequest;

use super::{Admin, ConfigChange, ConfigResource};
use crate::error::{Error, check};

const CORDONED: &str = "cordoned.log.dirs";

#[doc(hidden)]
impl Admin {
    /// Whether all online log directories of a running broker are cordoned, so that it gets no new replicas.
    pub async fn is_cordoned(&self, broker: i32) -> Result<bool, Error> {
        let request = DescribeLogDirsRequest { topics: Some(Vec::new()), ..Default::default() };
        let response = self.broker(broker).await?.send(&request).await?;
        let decoded = response.decode()?;
        check(decoded.error_code, || format!("broker {broker}"), None)?;
        let mut online = decoded.results.iter().filter(|dir| dir.error_code == 0).peekable();
        Ok(online.peek().is_some() && online.all(|dir| dir.is_cordoned))
    }

    /// Cordons all log directories of a running broker.
    pub async fn cordon(&self, broker: i32, validate_only: bool) -> Result<(), Error> {
        let changes = [(CORDONED.to_owned(), ConfigChange::Set("*".to_owned()))];
        self.alter_configs(&ConfigResource::Broker(Some(broker)), &changes, validate_only).await
    }

    /// Removes the dynamic cordon of a broker. Only Ottla's brokers accept this for another one that does not run.
    pub async fn uncordon(&self, broker: i32, is_running: bool) -> Result<(), Error> {
        let connection = if is_running { self.broker(broker).await? } else { self.cluster.any_broker().await? };
        let changes = [(CORDONED.to_owned(), ConfigChange::Delete)];
        super::configs::alter(&connection, &ConfigResource::Broker(Some(broker)), &changes, false).await
    }

    /// Removes the registration of a broker.
    pub async fn unregister_broker(&self, id: i32) -> Result<(), Error> {
        let response = self.ask_any(&UnregisterBrokerRequest { broker_id: id, ..Default::default() }).await?;
        let decoded = response.decode()?;
        check(decoded.error_code, || format!("broker {id}"), decoded.error_message)
    }

    /// Removes the registration of a controller.
    pub async fn unregister_controller(&self, id: i32) -> Result<(), Error> {
        let response = self.ask_any(&UnregisterControllerRequest { controller_id: id, ..Default::default() }).await?;
        let decoded = response.decode()?;
        check(decoded.error_code, || format!("controller {id}"), decoded.error_message)
    }
}
