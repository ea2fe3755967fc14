//! [`Files`]: the files of tables by their locations: URLs of S3, or paths of this machine.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::DataError;
use ottla_connect_api::connector::Guard;
use ottla_object_store::path::Path;
use ottla_object_store::{
    Error, ObjectStore, ObjectStoreConfig, ObjectStoreExt as _, ObjectWriter, PutOptions, PutPayload, S3Config, open,
};
use parking_lot::Mutex;

/// The largest file of metadata.
pub(super) const MAX_METADATA: u64 = if cfg!(test) { 1 << 20 } else { 256 << 20 };
/// The smallest part that S3 takes.
const MIN_PART: usize = 5 << 20;

/// Which locations there are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Reach {
    /// Those of S3 and of this machine.
    #[default]
    All,
    /// Those of S3.
    S3,
}

/// The files of tables by their locations. Clones share their connections.
#[derive(Clone)]
pub(super) struct Files {
    reach: Reach,
    /// The properties of S3, such as `s3.endpoint`.
    properties: BTreeMap<String, String>,
    /// By bucket; the empty name is that of this machine.
    stores: Arc<Mutex<BTreeMap<String, Place>>>,
    /// Restricts the local paths that catalogs and table metadata name.
    pub(super) guard: Option<Arc<dyn Guard>>,
}

/// Without the properties and the stores, which have credentials.
impl std::fmt::Debug for Files {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Files").field("reach", &self.reach).finish_non_exhaustive()
    }
}

type Place = (Arc<dyn ObjectStore>, ObjectStoreConfig);

/// A file in its store.
#[derive(Debug)]
struct Located {
    store: Arc<dyn ObjectStore>,
    config: ObjectStoreConfig,
    path: Path,
}

/// Bucket and path of a location.
fn divide(location: &str) -> Result<(&str, &str), String> {
    let Some((scheme, rest)) = location.split_once(':') else {
        return if location.starts_with('/') { Ok(("", location)) } else { Err("it is not a URL".to_owned()) };
    };
    match scheme {
        "s3" | "s3a" | "s3n" => {
            let (bucket, path) =
                rest.trim_start_matches('/').split_once('/').unwrap_or((rest.trim_start_matches('/'), ""));
            if bucket.is_empty() { Err("it does not specify a bucket".to_owned()) } else { Ok((bucket, path)) }
        }
        // `file:/a`, `file:///a`, and nothing with a host.
        "file" if !rest.starts_with("//") || rest.starts_with("///") => Ok(("", rest)),
        _ => Err("the connector supports only s3:// and file:/".to_owned()),
    }
}

/// The bucket that properties such as `s3.endpoint` describe. A catalog tells more than this connector needs.
fn s3(bucket: &str, properties: &BTreeMap<String, String>) -> S3Config {
    let text = |name: &str| properties.get(name).map(|value| value.trim().to_owned()).filter(|text| !text.is_empty());
    let defaults = S3Config::default();
    let part_size = text("s3.multipart.part-size-bytes").and_then(|size| size.parse().ok());
    S3Config {
        bucket: bucket.to_owned(),
        region: text("client.region").or_else(|| text("s3.region")),
        endpoint: text("s3.endpoint"),
        path_style: text("s3.path-style-access").is_some_and(|value| value.eq_ignore_ascii_case("true")),
        access_key_id: text("s3.access-key-id"),
        secret_access_key: text("s3.secret-access-key"),
        session_token: text("s3.session-token"),
        server_side_encryption: match text("s3.sse.type").as_deref() {
            Some("s3") => Some("AES256".to_owned()),
            Some("kms") => Some("aws:kms".to_owned()),
            Some("dsse-kms") => Some("aws:kms:dsse".to_owned()),
            _ => None,
        },
        kms_key_id: text("s3.sse.key"),
        storage_class: text("s3.write.storage-class"),
        part_size: part_size.unwrap_or(defaults.part_size).max(MIN_PART),
        ..defaults
    }
}

impl Files {
    pub(super) fn new(reach: Reach, properties: BTreeMap<String, String>) -> Self {
        Self { reach, properties, stores: Arc::default(), guard: None }
    }

    /// The same with the properties that a catalog gives: defaults, and others that come before those of the connector,
    /// such as credentials for a while.
    pub(super) fn with(&self, defaults: &BTreeMap<String, String>, others: &BTreeMap<String, String>) -> Self {
        let is_meant = |(name, _): &(&String, &String)| name.starts_with("s3.") || name.starts_with("client.");
        let all = defaults.iter().chain(&self.properties).chain(others).filter(is_meant);
        let properties = all.map(|(name, value)| (name.clone(), value.clone())).collect();
        if properties == self.properties {
            self.clone()
        } else {
            Self { guard: self.guard.clone(), ..Self::new(self.reach, properties) }
        }
    }

    fn locate(&self, location: &str) -> Result<Located, DataError> {
        let refused = |cause: &str| DataError::new(format!("the location {location} cannot be used: {cause}"));
        let (bucket, path) = divide(location).map_err(|cause| refused(&cause))?;
        if bucket.is_empty() && self.reach == Reach::S3 {
            return Err(refused("iceberg.catalog.io-impl is S3FileIO"));
        }
        let path = Path::parse(path.trim_start_matches('/')).map_err(|error| refused(&error.to_string()))?;
        if let Some(guard) = self.guard.as_ref().filter(|_| bucket.is_empty()) {
            guard.check_file(&format!("/{path}"))?;
        }
        let mut stores = self.stores.lock();
        if !stores.contains_key(bucket) {
            let config = if bucket.is_empty() {
                ObjectStoreConfig::Directory(PathBuf::from("/"))
            } else {
                ObjectStoreConfig::S3(s3(bucket, &self.properties))
            };
            let store = open(&config).map_err(|error| refused(&error.to_string()))?;
            stores.insert(bucket.to_owned(), (store, config));
        }
        let (store, config) =
            stores.get(bucket).cloned().ok_or_else(|| refused("its object store is no longer available"))?;
        Ok(Located { store, config, path })
    }

    /// Whether a location can be used. This sends no request.
    pub(super) fn check(&self, location: &str) -> Result<(), DataError> {
        self.locate(location).map(drop)
    }

    /// Begins a file.
    pub(super) fn writer(&self, location: &str) -> Result<ObjectWriter, DataError> {
        let Located { store, config, path } = self.locate(location)?;
        Ok(ObjectWriter::new(store, &config, path))
    }

    /// Reads a file of metadata.
    pub(super) async fn read(&self, location: &str) -> Result<Bytes, Error> {
        let Located { store, path, .. } = self.locate(location).map_err(|error| refusal(location, error))?;
        let found = store.get(&path).await?;
        if found.meta.size > MAX_METADATA {
            return Err(generic(DataError::new(format!("{location} is longer than {MAX_METADATA} bytes"))));
        }
        found.bytes().await
    }

    /// Writes a file at once. With `is_new`, fails if there is one.
    pub(super) async fn write(&self, location: &str, content: Vec<u8>, is_new: bool) -> Result<(), Error> {
        let Located { store, path, .. } = self.locate(location).map_err(|error| refusal(location, error))?;
        let mode = if is_new { ottla_object_store::PutMode::Create } else { ottla_object_store::PutMode::Overwrite };
        let options = PutOptions { mode, ..PutOptions::default() };
        store.put_opts(&path, PutPayload::from(content), options).await.map(drop)
    }

    /// The names of the files in a directory.
    pub(super) async fn names(&self, location: &str) -> Result<Vec<String>, Error> {
        let Located { store, path, .. } = self.locate(location).map_err(|error| refusal(location, error))?;
        let listed = store.list_with_delimiter(Some(&path)).await?;
        Ok(listed.objects.iter().filter_map(|object| Some(object.location.filename()?.to_owned())).collect())
    }

    /// Removes files that nobody refers to. What remains costs space alone.
    pub(super) async fn remove(&self, locations: impl IntoIterator<Item = String>) {
        for location in locations {
            let Ok(Located { store, path, .. }) = self.locate(&location) else { continue };
            if let Err(cause) = store.delete(&path).await {
                tracing::warn!(%cause, "failed to remove the orphan file {location}");
            }
        }
    }
}

/// The error for a location that cannot be used. It fails the task instead of causing retries.
fn refusal(location: &str, error: DataError) -> Error {
    Error::PermissionDenied { path: location.to_owned(), source: error.into() }
}

fn generic(error: DataError) -> Error {
    Error::Generic { store: "Iceberg", source: error.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_name_a_bucket_or_a_path() {
        let cases = [
            ("s3://lake/a/b", Ok(("lake", "a/b"))),
            ("s3a://lake", Ok(("lake", ""))),
            ("file:/tmp/a", Ok(("", "/tmp/a"))),
            ("file:///tmp/a", Ok(("", "///tmp/a"))),
            ("/tmp/a", Ok(("", "/tmp/a"))),
        ];
        for (location, divided) in cases {
            assert_eq!(divide(location), divided, "{location}");
        }
        for location in ["file://host/a", "gs://b/a", "s3://", "tmp/a", "hdfs://n/a"] {
            assert!(divide(location).is_err(), "{location}");
        }
    }

    #[test]
    fn a_catalog_gives_credentials_for_a_table() {
        let map = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect::<BTreeMap<_, _>>()
        };
        let files = Files::new(Reach::S3, map(&[("s3.endpoint", "http://own")]));
        let defaults = map(&[("s3.endpoint", "http://other"), ("client.region", "eu"), ("clients", "4")]);
        let table = files.with(&defaults, &map(&[("s3.session-token", "t"), ("s3.sse.type", "kms")]));
        let config = s3("b", &table.properties);
        assert_eq!((config.endpoint.as_deref(), config.region.as_deref()), (Some("http://own"), Some("eu")));
        assert_eq!(config.session_token.as_deref(), Some("t"));
        assert_eq!(config.server_side_encryption.as_deref(), Some("aws:kms"));
        assert!(Arc::ptr_eq(&table.with(&map(&[]), &map(&[("client.region", "eu")])).stores, &table.stores));
        assert!(files.check("/tmp").unwrap_err().message.contains("S3FileIO"));
        assert!(!format!("{files:?}").contains("own"));
    }
}
