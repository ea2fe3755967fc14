//! Properties of the storage manager itself.

use std::sync::Arc;

use ottla_env::throttle::RateLimit;
use ottla_object_store::open;

use super::cache::{Cache, Limits};
use super::chunk_cache::ChunkCache;
use super::key_ring::KeyRing;
use super::keys::ObjectKeys;
use super::{TieredStorage, backend};
use crate::storage::properties::Properties;

/// `custom.metadata.fields.include`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct IncludedFields {
    pub(super) remote_size: bool,
    pub(super) object_prefix: bool,
    pub(super) object_key: bool,
}

/// `compression.enabled` and `compression.heuristic.enabled`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Compression {
    Never,
    /// For segments whose first batch is not compressed.
    OfUncompressed,
    Always,
}

impl TieredStorage {
    pub(in crate::storage) fn open(properties: &Properties<'_>) -> Result<Self, String> {
        let store_config = backend::read(properties)?;
        let store =
            open(&store_config).map_err(|error| format!("the object store of the remote storage manager: {error}"))?;
        let prefix = properties.text("key.prefix").unwrap_or_default();
        let chunk_size: Option<u32> = properties.number("chunk.size");
        let is_encrypted = properties.is_on("encryption.enabled");
        let (chunks, prefetch) = ChunkCache::open(properties)?;
        let manifests = Limits::read(properties, "fetch.manifest.cache.", None)?;
        let indexes = Limits::read(properties, "fetch.indexes.cache.", None)?;
        Ok(Self {
            store,
            store_config,
            object_keys: ObjectKeys::new(prefix, properties.is_on("key.prefix.mask"))?,
            chunk_size: chunk_size
                .ok_or("the remote storage manager requires the property chunk.size, such as 4194304")?
                .into(),
            compression: compression(properties)?,
            key_ring: if is_encrypted { Some(Arc::new(KeyRing::open(properties)?)) } else { None },
            included: included(properties),
            rate_limit: properties
                .number("upload.rate.limit.bytes.per.second")
                .map(|rate: u64| RateLimit::new(rate as f64)),
            chunks,
            prefetch,
            reads_ranges: prefetch == 0 && properties.text("fetch.chunk.cache.size").is_none(),
            downloaded: Arc::default(),
            manifests: Cache::new(manifests, |_| Some(1)),
            indexes: Cache::new(indexes, |index| Some(index.len() as u64)),
        })
    }
}

fn compression(properties: &Properties<'_>) -> Result<Compression, String> {
    match (properties.is_on("compression.enabled"), properties.is_on("compression.heuristic.enabled")) {
        (false, true) => Err("compression.heuristic.enabled requires compression.enabled".to_owned()),
        (false, false) => Ok(Compression::Never),
        (true, true) => Ok(Compression::OfUncompressed),
        (true, false) => Ok(Compression::Always),
    }
}

fn included(properties: &Properties<'_>) -> IncludedFields {
    let fields = properties.list("custom.metadata.fields.include");
    IncludedFields {
        remote_size: fields.contains(&"REMOTE_SIZE"),
        object_prefix: fields.contains(&"OBJECT_PREFIX"),
        object_key: fields.contains(&"OBJECT_KEY"),
    }
}
