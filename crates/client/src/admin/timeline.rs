//! Requests that only brokers of Ottla answer: the timeline of the cluster, and the reports of one broker.

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;

use super::Admin;
use crate::error::{Error, check};

/// Endpoint type of DescribeCluster with which a broker of Ottla returns its timeline. Apache Kafka has only 1 for
/// brokers and 2 for controllers.
pub const TIMELINE: i8 = 100;

/// Endpoint type of DescribeCluster with which a broker of Ottla returns the report of its automatic balance.
pub const BALANCE: i8 = 101;

/// Endpoint type of DescribeCluster with which an Ottla broker returns its report on cluster links.
#[doc(hidden)]
pub const LINKS: i8 = 110;

/// Endpoint type of DescribeCluster with which an Ottla broker returns the traffic of its clients.
#[doc(hidden)]
pub const CLIENTS: i8 = 120;

/// Endpoint type of DescribeCluster with which an Ottla broker returns the certificates of its listeners.
#[doc(hidden)]
pub const CERTIFICATES: i8 = 121;

/// The first version of DescribeCluster with an endpoint type.
const FIRST_VERSION_WITH_TYPE: i16 = 1;

impl Admin {
    /// Elections of controllers, starts and failures of brokers, and changes of partition leaders, from the timeline of
    /// a broker: a JSON object for each event, the oldest first. `None` if the broker has no timeline, as in Apache
    /// Kafka.
    ///
    /// # Errors
    /// When it does not answer, or does not allow it.
    pub async fn timeline(&self, broker: i32) -> Result<Option<Vec<String>>, Error> {
        self.told(broker, TIMELINE, "the cluster timeline").await
    }

    /// The report of a broker's automatic balance, as JSON. `None` if the balance is off, or the broker is Apache
    /// Kafka's.
    ///
    /// # Errors
    /// When it does not answer, or does not allow it.
    pub async fn balance(&self, broker: i32) -> Result<Option<String>, Error> {
        let told = self.told(broker, BALANCE, "the cluster's balancing status").await?;
        Ok(told.and_then(|told| told.into_iter().next()))
    }

    /// A broker's report on cluster links, as JSON. `None` if the broker does not support links.
    ///
    /// # Errors
    /// When the broker does not respond, or denies the request.
    #[doc(hidden)]
    pub async fn link_report(&self, broker: i32) -> Result<Option<String>, Error> {
        Ok(self.told(broker, LINKS, "the status of cluster links").await?.map(|parts| parts.concat()))
    }

    /// The recent traffic of a broker's clients, as a JSON object for each. `None` from Apache Kafka.
    ///
    /// # Errors
    /// When the broker does not respond, or denies the request.
    #[doc(hidden)]
    pub async fn client_traffic(&self, broker: i32) -> Result<Option<Vec<String>>, Error> {
        self.told(broker, CLIENTS, "the list of clients").await
    }

    /// The certificates that a broker's listeners present, as a JSON object for each. `None` from Apache Kafka.
    ///
    /// # Errors
    /// When the broker does not respond, or denies the request.
    #[doc(hidden)]
    pub async fn served_certificates(&self, broker: i32) -> Result<Option<Vec<String>>, Error> {
        self.told(broker, CERTIFICATES, "the list of certificates").await
    }

    /// The hosts of an answer to DescribeCluster, in whose place a broker of Ottla has texts. `None` if it does not
    /// know the endpoint type.
    async fn told(&self, broker: i32, endpoint_type: i8, what: &str) -> Result<Option<Vec<String>>, Error> {
        let connection = self.broker(broker).await?;
        if connection.version::<DescribeClusterRequest<'_>>()? < FIRST_VERSION_WITH_TYPE {
            return Ok(None);
        }
        let request = DescribeClusterRequest { endpoint_type, ..Default::default() };
        let response = connection.send(&request).await?;
        let decoded = response.decode()?;
        if decoded.error_code == ErrorCode::UnsupportedEndpointType.code() {
            return Ok(None);
        }
        check(decoded.error_code, || what.to_owned(), decoded.error_message)?;
        Ok(Some(decoded.brokers.iter().map(|told| told.host.to_owned()).collect()))
    }
}
