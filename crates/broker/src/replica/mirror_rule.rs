//! [`MirrorRule`]: whether a partition belongs to a mirror topic, in a flag that every append reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_env::sync::Mutex;
use ottla_metadata::image::MetadataImage;
use ottla_protocol::mirror::{FENCED, OWNER};
use parking_lot::MutexGuard;

/// The link or restore that fills a mirror topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(super) name: Arc<str>,
    /// Whether its appends have ended.
    pub(super) is_fenced: bool,
}

impl Owner {
    /// The owner of a topic; `None` for an ordinary topic.
    pub(crate) fn of(image: &MetadataImage, topic: &str) -> Option<Self> {
        let values = image.configs.topic(topic)?;
        let get = |name: &str| values.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
        Some(Self { name: get(OWNER)?.into(), is_fenced: get(FENCED).is_some() })
    }
}

/// Who may append to a partition.
#[derive(Debug, Default)]
pub(crate) struct MirrorRule {
    is_on: AtomicBool,
    owner: Mutex<Option<Owner>>,
}

impl MirrorRule {
    /// Whether the partition belongs to a mirror topic.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Acquire)
    }

    /// Locks the owner. The lock serializes the appends to a mirror topic, and precedes the partition's role.
    pub(super) fn lock(&self) -> MutexGuard<'_, Option<Owner>> {
        self.owner.lock()
    }

    /// Replaces the owner. `await_appends` waits for the appends that have read the old flag, so that no producer
    /// appends once [`Self::lock`] has returned an owner.
    pub(super) fn set(&self, owner: Option<&Owner>, await_appends: impl FnOnce()) {
        let mut current = self.lock();
        if current.as_ref() != owner {
            *current = owner.cloned();
            self.is_on.store(owner.is_some(), Ordering::Release);
            await_appends();
        }
    }
}
