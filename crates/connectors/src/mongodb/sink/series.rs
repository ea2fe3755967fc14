//! [`Series`]: time series collections, which the connector creates.

use std::collections::HashSet;

use ottla_connect_api::DataError;

use super::namespace::Namespace;
use crate::mongodb::bson::{Bson, Document};
use crate::mongodb::client::{Client, MongoError};

/// The error of a collection that exists.
const EXISTS: i64 = 48;

/// What a time series collection is created with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Series {
    pub(super) time: String,
    pub(super) meta: Option<String>,
    pub(super) granularity: Option<String>,
    /// After how many seconds documents expire; 0 for never.
    pub(super) expiry: i64,
}

impl Series {
    /// Creates a collection if it is not `known` and missing.
    ///
    /// # Errors
    /// When the collection has no time series.
    pub(super) async fn prepare(
        &self,
        client: &mut Client,
        namespace: &Namespace,
        known: &mut HashSet<Namespace>,
    ) -> Result<(), DataError> {
        if known.contains(namespace) {
            return Ok(());
        }
        match client.read(&namespace.database, &self.create(&namespace.collection)).await {
            Ok(_) => {}
            Err(MongoError { code: EXISTS, .. }) => self.check(client, namespace).await?,
            Err(failure) => return Err(DataError::new(format!("failed to create {namespace}: {failure}"))),
        }
        known.insert(namespace.clone());
        Ok(())
    }

    fn create(&self, collection: &str) -> Document {
        let mut series = Document::default().with("timeField", self.time.as_str());
        for (name, value) in [("metaField", &self.meta), ("granularity", &self.granularity)] {
            if let Some(value) = value {
                series.set(name, value.as_str());
            }
        }
        let create = Document::default().with("create", collection).with("timeseries", series);
        if self.expiry > 0 { create.with("expireAfterSeconds", self.expiry) } else { create }
    }

    async fn check(&self, client: &mut Client, namespace: &Namespace) -> Result<(), DataError> {
        let only = Document::default().with("name", namespace.collection.as_str());
        let list = Document::default().with("listCollections", 1).with("filter", only);
        let answer = client.read(&namespace.database, &list).await?;
        let found = answer.look_up("cursor.firstBatch").and_then(Bson::as_array).and_then(<[Bson]>::first);
        let kind = found.and_then(Bson::as_document).and_then(|found| found.get("type")).and_then(Bson::as_str);
        if kind == Some("timeseries") {
            return Ok(());
        }
        Err(DataError::new(format!(
            "{namespace} exists, but is not a time series collection as timeseries.timefield requires"
        )))
    }
}
