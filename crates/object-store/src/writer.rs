//! [`ObjectWriter`]: writes an object of any length.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, Error, MultipartUpload, ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload,
    Result,
};
use ottla_env::task::{self, JoinHandle};
use tokio::runtime::Handle;

use crate::ObjectStoreConfig;

/// Writes an object of any length. It has up to two parts in memory: one that is being sent, and one that is being
/// filled. An object that fits in one part needs one request.
///
/// The object exists after [`Self::finish`]. Otherwise the parts that were sent are removed: after an error, by
/// [`Self::abort`], and when the writer is dropped.
pub struct ObjectWriter {
    store: Arc<dyn ObjectStore>,
    path: Path,
    part_size: usize,
    attributes: Attributes,
    /// Pieces of the next part.
    pending: Vec<Bytes>,
    pending_len: usize,
    upload: Option<Box<dyn MultipartUpload>>,
    /// The part that is being sent.
    sending: Option<JoinHandle<Result<()>>>,
    written: u64,
    /// Whether a write has not ended well, so that the object must not come to be. A write that its caller gave up is
    /// one, too.
    is_broken: bool,
}

/// Without the store, whose own form may show credentials.
impl fmt::Debug for ObjectWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ObjectWriter").field("path", &self.path).finish_non_exhaustive()
    }
}

fn broken() -> Error {
    Error::Generic { store: "ObjectWriter", source: "an earlier part was not written".into() }
}

/// Removes the parts of an upload.
async fn remove(path: Path, sending: Option<JoinHandle<Result<()>>>, mut upload: Box<dyn MultipartUpload>) {
    if let Some(sending) = sending {
        // The outcome of the last part does not matter any more.
        let _ = sending.await;
    }
    if let Err(cause) = upload.abort().await {
        tracing::warn!(%cause, "cannot remove the parts of the upload of {path}");
    }
}

/// A writer that its caller gave up leaves no parts.
impl Drop for ObjectWriter {
    fn drop(&mut self) {
        // There is no runtime when the process ends.
        if let Some(upload) = self.upload.take()
            && Handle::try_current().is_ok()
        {
            task::spawn("object upload", remove(self.path.clone(), self.sending.take(), upload));
        }
    }
}

impl ObjectWriter {
    /// Begins an object. The configuration is that of the store: it says the size of parts and the storage class.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, config: &ObjectStoreConfig, path: Path) -> Self {
        let mut attributes = Attributes::new();
        if let ObjectStoreConfig::S3(config) = config
            && let Some(class) = &config.storage_class
        {
            attributes.insert(Attribute::StorageClass, class.clone().into());
        }
        Self {
            store,
            path,
            part_size: config.part_size().max(1),
            attributes,
            pending: Vec::new(),
            pending_len: 0,
            upload: None,
            sending: None,
            written: 0,
            is_broken: false,
        }
    }

    /// Adds an attribute, such as the media type.
    #[must_use]
    pub fn with_attribute(mut self, attribute: Attribute, value: impl Into<String>) -> Self {
        self.attributes.insert(attribute, value.into().into());
        self
    }

    /// Bytes that are in memory, with the part that is being sent.
    #[must_use]
    pub fn buffered(&self) -> usize {
        self.pending_len + if self.sending.is_some() { self.part_size } else { 0 }
    }

    /// Appends bytes. Waits while two parts are in memory.
    ///
    /// # Errors
    /// Those of the store. [`Self::finish`] fails then, too.
    pub async fn write(&mut self, mut bytes: Bytes) -> Result<()> {
        if self.is_broken {
            return Err(broken());
        }
        self.is_broken = true;
        self.written += bytes.len() as u64;
        // A full part is sent when more bytes follow: it may be the whole object.
        while self.pending_len + bytes.len() > self.part_size {
            let piece = bytes.split_to(self.part_size - self.pending_len);
            self.pending.push(piece);
            if let Err(error) = self.send_part().await {
                self.remove_parts().await;
                return Err(error);
            }
        }
        if !bytes.is_empty() {
            self.pending_len += bytes.len();
            self.pending.push(bytes);
        }
        self.is_broken = false;
        Ok(())
    }

    async fn send_part(&mut self) -> Result<()> {
        self.pending_len = 0;
        let part: PutPayload = std::mem::take(&mut self.pending).into_iter().collect();
        self.sent().await?;
        let upload = match &mut self.upload {
            Some(upload) => upload,
            none => {
                let options = PutMultipartOptions { attributes: self.attributes.clone(), ..Default::default() };
                none.insert(self.store.put_multipart_opts(&self.path, options).await?)
            }
        };
        self.sending = Some(task::spawn("object part", upload.put_part(part)));
        Ok(())
    }

    /// Waits for the part that is being sent.
    async fn sent(&mut self) -> Result<()> {
        match self.sending.take() {
            Some(sending) => sending
                .await
                .unwrap_or_else(|error| Err(Error::Generic { store: "ObjectWriter", source: error.into() })),
            None => Ok(()),
        }
    }

    /// Writes the object unless it exists. Returns false without a request if it has several parts.
    /// Unless the result is true, [`Self::finish`] can still write the object.
    ///
    /// # Errors
    /// [`Error::AlreadyExists`], and others of the store.
    #[doc(hidden)]
    pub async fn try_create(&mut self) -> Result<bool> {
        if self.is_broken || self.upload.is_some() {
            return Ok(false);
        }
        let options = PutOptions { mode: PutMode::Create, attributes: self.attributes.clone(), ..Default::default() };
        self.store.put_opts(&self.path, self.pending.iter().cloned().collect(), options).await?;
        Ok(true)
    }

    /// Writes the rest. Returns the length of the object.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn finish(mut self) -> Result<u64> {
        match self.complete().await {
            Ok(len) => Ok(len),
            Err(error) => {
                self.remove_parts().await;
                Err(error)
            }
        }
    }

    async fn complete(&mut self) -> Result<u64> {
        if self.is_broken {
            return Err(broken());
        }
        if self.upload.is_none() {
            let options = PutOptions { attributes: self.attributes.clone(), ..Default::default() };
            let whole: PutPayload = std::mem::take(&mut self.pending).into_iter().collect();
            self.store.put_opts(&self.path, whole, options).await?;
            return Ok(self.written);
        }
        if self.pending_len > 0 {
            self.send_part().await?;
        }
        self.sent().await?;
        if let Some(upload) = &mut self.upload {
            upload.complete().await?;
            self.upload = None;
        }
        Ok(self.written)
    }

    /// Removes the parts that were sent.
    pub async fn abort(mut self) {
        self.remove_parts().await;
    }

    async fn remove_parts(&mut self) {
        if let Some(upload) = self.upload.take() {
            remove(self.path.clone(), self.sending.take(), upload).await;
        }
    }
}
