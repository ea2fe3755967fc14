//! Object stores on the sockets and files of `env`: S3 and what speaks its protocol, Google Cloud Storage, Azure Blob
//! Storage, and a directory.
//!
//! ```text
//!   ObjectStoreConfig ──open──> dyn ObjectStore     requests and signatures: the crate object_store
//!                                 │        └─ Connector ──> HttpClient of `http` ──> sockets and TLS of ours
//!                                 └─ Directory ──> files of `env`
//!   ObjectWriter      writes an object of any length, with a few parts in memory
//! ```
//!
//! Names of objects are [`path::Path`]s: parts between slashes, without a slash at the start.

mod config;
mod connector;
mod credentials;
mod directory;
mod open;
mod retry;
mod s3;
#[cfg(test)]
mod tests;
mod writer;

pub use config::{
    AzureConfig, GcsConfig, GcsCredentials, HttpOptions, InvalidObjectStore, ObjectStoreConfig, Proxy, S3Config,
};
pub use object_store::{
    Attribute, Attributes, Error, GetOptions, GetRange, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, path,
};
pub use open::open;
pub use writer::ObjectWriter;

/// The size of an object. Unlike with `head`, [`Error::NotFound`] contains the store's error code.
///
/// # Errors
/// Those of the store.
#[doc(hidden)]
pub async fn object_size(store: &dyn ObjectStore, object: &path::Path) -> Result<u64> {
    match store.head(object).await {
        // The error code is in the body, which a response to HEAD lacks.
        Err(Error::NotFound { .. }) => Ok(store.get(object).await?.meta.size),
        found => Ok(found?.size),
    }
}

/// Whether the store itself reported that the object is missing. A missing bucket or container, or a proxy without a
/// route to the store, results in the same HTTP status.
#[doc(hidden)]
#[must_use]
pub fn proves_absence(cause: &(dyn std::error::Error + 'static)) -> bool {
    // Responses to Azure's batch requests are reported with the reason phrase instead of the code.
    const ANSWERS: [&str; 3] = ["NoSuchKey", "BlobNotFound", "blob does not exist"];
    let response = cause.to_string();
    cause.is::<std::io::Error>() || ANSWERS.iter().any(|answer| response.contains(answer))
}
