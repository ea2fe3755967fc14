//! Where a schema is registered.

use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::framing::SchemaId;
use ottla_env::share::work_memory::independent_io;
use ottla_env::time;
use ottla_http::{Call, Method, path_segment};
use serde::Deserialize;

use crate::{Codec, MEDIA_TYPE, Outcome, Registry, Stored};

/// The context of subjects that name none.
const DEFAULT_CONTEXT: &str = ".";
/// How long a writer waits for the confirmation of a cached ID.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

/// A subject that has a schema, and the number that the schema has there.
#[derive(Deserialize)]
struct Place {
    subject: String,
    version: i32,
}

/// The id that a schema has in a context.
#[derive(Deserialize)]
struct IdWithin {
    context: String,
    id: i32,
}

impl Registry {
    /// Whether a subject, or one version of it, still has the schema with an ID. If not, the schema leaves the caches.
    /// `None` if the registry is unavailable; the request is not retried.
    #[doc(hidden)]
    pub async fn is_current(&self, subject: &str, id: i32, version: Option<i32>) -> Option<bool> {
        let path = &format!("/schemas/ids/{id}/versions");
        let call = Call { method: Method::GET, path, body: None, media_type: MEDIA_TYPE };
        let asked = async { time::timeout(CONFIRMATION_TIMEOUT, self.ask_once(&call)).await };
        let places: Vec<Place> = match independent_io(Box::pin(asked)).await.ok()?.ok()? {
            (Outcome::Success, _, body) => serde_json::from_slice(&body).ok()?,
            (Outcome::Unavailable, ..) => return None,
            _ => Vec::new(),
        };
        let is_current =
            places.iter().any(|place| place.subject == subject && version.is_none_or(|own| own == place.version));
        if !is_current {
            self.ids.retain(|(known, _), (known_id, _)| known != subject || *known_id != id);
            self.refusals.retain(|known, _| known.id != SchemaId::Id(id));
            self.schemas.retain(|known, _| known.id != SchemaId::Id(id));
        }
        Some(is_current)
    }

    /// The number of the version of a subject that has the schema with an id. `None` if no version has it.
    ///
    /// # Errors
    /// As [`Self::version`].
    pub async fn version_with(&self, subject: &str, id: i32) -> Result<Option<i32>, DataError> {
        let found = self.places(id).await?.unwrap_or_default().into_iter().find(|place| place.subject == subject);
        Ok(found.map(|place| place.version))
    }

    /// The subjects that have the schema with an id. `None` if the registry does not have the schema.
    ///
    /// # Errors
    /// As [`Self::version`].
    pub async fn subjects_with(&self, id: i32) -> Result<Option<Vec<String>>, DataError> {
        Ok(self.places(id).await?.map(|places| places.into_iter().map(|place| place.subject).collect()))
    }

    /// The id that the schema with a guid has in the default context. `None` if it is not there.
    ///
    /// # Errors
    /// As [`Self::version`].
    pub async fn id_with_guid(&self, guid: &str) -> Result<Option<i32>, DataError> {
        let ids: Option<Vec<IdWithin>> = self.ask(&format!("/schemas/guids/{}/ids", path_segment(guid)), None).await?;
        let found = ids.unwrap_or_default().into_iter().find(|found| found.context == DEFAULT_CONTEXT);
        Ok(found.map(|found| found.id))
    }

    /// The name of the record that the schema with an id describes. `None` if it describes none.
    ///
    /// # Errors
    /// As [`Self::version`].
    pub async fn record_name(&self, id: i32) -> Result<Option<String>, DataError> {
        Ok(self.codec(id).await?.and_then(|codec| codec.record_name()))
    }

    /// The codec of the schema with an id. `None` if the schema is missing or invalid.
    #[doc(hidden)]
    pub async fn codec(&self, id: i32) -> Result<Option<Codec>, DataError> {
        let Some(stored) = self.ask::<Stored>(&format!("/schemas/ids/{id}"), None).await? else { return Ok(None) };
        Ok(Codec::new(&self.complete(stored).await?).ok())
    }

    async fn places(&self, id: i32) -> Result<Option<Vec<Place>>, DataError> {
        Ok(self.ask(&format!("/schemas/ids/{id}/versions"), None).await?)
    }
}
