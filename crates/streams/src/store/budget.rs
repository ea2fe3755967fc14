//! [`StateBudget`]: what the state of several applications may take of one machine, all together.
//!
//! ```text
//!   disk     files of stores                  an application that needs more stops, and deletes the stores that it can restore
//!   memory   stores and buffers without file  an application that needs more stops
//!            what one record writes           an application that needs more stops
//!            write buffers and caches         half of the limit; they write or evict what does not fit
//!            fetched records                  an eighth; consumers fetch less
//!            producer buffers                 an eighth; producers wait for their acknowledgments
//!   files    cached file descriptors          with a limit of 0, stores are in memory
//! ```

use std::fmt;
use std::sync::Arc;

use ottla_env::memory::{Permit, Pool};

use super::disk::SharedResources;

const ON_DISK: &str = "on disk";
/// More memory for fetched records or producer buffers would not make an application faster.
const MAX_CLIENT_BYTES: usize = 256 << 20;

/// A number of bytes, and the property that sets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateLimit {
    /// Bytes.
    pub bytes: u64,
    /// Name of the property, for the error.
    pub property: String,
}

/// What the state of several applications may take of one machine, all together. Clones are the same budget.
#[derive(Debug, Clone)]
pub struct StateBudget {
    disk: Arc<Resource>,
    memory: Arc<Resource>,
    pub(super) stores: Arc<SharedResources>,
}

/// Why an application has to stop: its state has no more place.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StateFull {
    /// All applications have used up their budget.
    #[error("the total state exceeds the {bytes} bytes {place} that {property} allows")]
    Budget {
        /// The limit.
        bytes: u64,
        /// `on disk` or `in memory`.
        place: &'static str,
        /// The property with the limit.
        property: String,
    },
    /// The file system is full.
    #[error("not enough disk space for the state: {0}")]
    Disk(String),
    /// The internal topics take too much space on a broker.
    #[doc(hidden)]
    #[error("{0}")]
    Topics(String),
}

impl StateFull {
    pub(crate) fn is_of_disk(&self) -> bool {
        matches!(self, Self::Disk(_) | Self::Budget { place: ON_DISK, .. })
    }
}

#[derive(Debug)]
struct Resource {
    pool: Pool,
    limit: StateLimit,
    place: &'static str,
    elastic: Option<Elastic>,
}

/// The parts of the memory whose users wait or evict instead of failing.
#[derive(Debug)]
struct Elastic {
    /// Fetched records.
    input: Pool,
    /// Records that brokers have not acknowledged yet.
    output: Pool,
    stores: Arc<SharedResources>,
}

impl Resource {
    /// Bytes that are released soon without any error, and therefore never cause one.
    fn transient(&self) -> usize {
        self.elastic
            .as_ref()
            .map_or(0, |Elastic { input, output, stores }| input.used() + output.used() + stores.excess())
    }

    fn used(&self) -> u64 {
        self.pool.used() as u64
    }

    fn full(&self) -> StateFull {
        let StateLimit { bytes, property } = self.limit.clone();
        StateFull::Budget { bytes, place: self.place, property }
    }

    /// The half that caches may have.
    fn for_caches(&self) -> u64 {
        self.limit.bytes / 2
    }
}

fn size(amount: u64) -> usize {
    usize::try_from(amount).unwrap_or(usize::MAX)
}

impl Default for StateBudget {
    /// A budget without limits.
    fn default() -> Self {
        let unlimited = || StateLimit { bytes: u64::MAX, property: String::new() };
        Self::new(unlimited(), unlimited(), u64::MAX)
    }
}

impl StateBudget {
    /// A budget for bytes on disk, bytes in memory, and open files.
    #[must_use]
    pub fn new(disk: StateLimit, memory: StateLimit, files: u64) -> Self {
        let pool = Pool::of_process("stream state", size(memory.bytes));
        let stores = Arc::new(SharedResources::new(&pool, files));
        let part = || pool.child((pool.limit() / 8).min(MAX_CLIENT_BYTES));
        let elastic = Some(Elastic { input: part(), output: part(), stores: Arc::clone(&stores) });
        Self {
            disk: Arc::new(Resource { pool: Pool::new(size(disk.bytes)), limit: disk, place: ON_DISK, elastic: None }),
            memory: Arc::new(Resource { pool, limit: memory, place: "in memory", elastic }),
            stores,
        }
    }

    /// The bytes on disk that are in use, and the limit.
    #[must_use]
    pub fn disk(&self) -> (u64, u64) {
        (self.disk.used(), self.disk.limit.bytes)
    }

    /// The bytes in memory that are in use, and the limit.
    #[must_use]
    pub fn memory(&self) -> (u64, u64) {
        (self.memory.used(), self.memory.limit.bytes)
    }

    /// Counts bytes that are on disk already.
    #[must_use]
    pub fn on_disk(&self, bytes: u64) -> Taken {
        let mut taken = Taken::none(&self.disk);
        taken.set(bytes);
        taken
    }

    /// Nothing yet, of the memory.
    pub(crate) fn in_memory(&self) -> Taken {
        Taken::none(&self.memory)
    }

    /// The memory for fetched records; `None` without a limit.
    #[doc(hidden)]
    #[must_use]
    pub fn input(&self) -> Option<Pool> {
        self.limited().map(|elastic| elastic.input.clone())
    }

    /// The memory for the buffers of producers; `None` without a limit.
    #[doc(hidden)]
    #[must_use]
    pub fn output(&self) -> Option<Pool> {
        self.limited().map(|elastic| elastic.output.clone())
    }

    fn limited(&self) -> Option<&Elastic> {
        self.memory.elastic.as_ref().filter(|_| self.memory.limit.bytes < u64::MAX)
    }
}

/// A part of a budget that is in use until this is dropped.
pub struct Taken {
    resource: Arc<Resource>,
    permit: Permit,
}

impl fmt::Debug for Taken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Taken").field(&self.amount()).finish()
    }
}

impl Taken {
    fn none(resource: &Arc<Resource>) -> Self {
        Self { resource: Arc::clone(resource), permit: resource.pool.permit(0) }
    }

    pub(crate) fn amount(&self) -> u64 {
        self.permit.bytes() as u64
    }

    /// Changes the amount, whether it fits or not.
    pub(crate) fn set(&mut self, amount: u64) {
        self.permit.resize(size(amount));
    }

    /// Changes the amount. A smaller one always fits.
    ///
    /// # Errors
    /// When all together would have more than the limit. The amount is the old one then.
    pub(crate) fn resize(&mut self, amount: u64) -> Result<(), StateFull> {
        let limit = self.resource.limit.bytes;
        if self.fits(amount, limit) { Ok(()) } else { Err(self.resource.full()) }
    }

    /// Changes the amount of a cache. Returns false if the caches have no memory for it; the amount is the old one
    /// then.
    pub(crate) fn resize_cache(&mut self, amount: u64) -> bool {
        self.fits(amount, self.resource.for_caches())
    }

    fn fits(&mut self, amount: u64, limit: u64) -> bool {
        self.permit.shrink_to(size(amount));
        let more = size(amount) - self.permit.bytes();
        more == 0 || self.permit.try_add_within(more, size(limit).saturating_add(self.resource.transient()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget(disk: u64, memory: u64, files: u64) -> StateBudget {
        let limit = |bytes, property: &str| StateLimit { bytes, property: property.to_owned() };
        StateBudget::new(limit(disk, "disk.max.bytes"), limit(memory, "memory.max.bytes"), files)
    }

    #[test]
    fn bytes_count_until_they_are_given_back() {
        let budget = budget(100, 0, 0);
        let (mut one, mut other) = (budget.on_disk(60), budget.on_disk(0));
        other.resize(40).unwrap();
        let full = other.resize(41).unwrap_err();
        assert_eq!(full.to_string(), "the total state exceeds the 100 bytes on disk that disk.max.bytes allows");
        assert_eq!((other.amount(), budget.disk()), (40, (100, 100)));
        one.resize(10).unwrap();
        other.resize(90).unwrap();
        drop(other);
        assert_eq!(budget.disk().0, 10);
        assert_eq!(budget.on_disk(1000).amount(), 1000, "files of an earlier start count, whatever the limit is now");
    }

    #[test]
    fn caches_leave_a_half_of_the_memory_to_what_has_no_other_place() {
        let budget = budget(0, 64 << 20, 0);
        let _unacknowledged = budget.output().unwrap().permit(8 << 20);
        let _fetched = budget.input().unwrap().permit(8 << 20);
        let (mut cache, mut buffer) = (budget.in_memory(), budget.in_memory());
        assert!(cache.resize_cache(32 << 20) && !cache.resize_cache(33 << 20));
        buffer.resize(32 << 20).unwrap();
        assert!(buffer.resize(33 << 20).is_err() && cache.resize_cache(0));
    }
}
