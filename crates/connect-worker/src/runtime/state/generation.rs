//! [`Generation`]: which tasks of a source connector may have open transactions (KIP-618).

/// Which tasks of a source connector may have open transactions (KIP-618). It outlives the connector: a later one
/// with the same name has the same transactional ids.
#[derive(Debug, Clone, Default)]
pub(crate) struct Generation {
    /// Grows whenever a connector has made its tasks. Each worker counts for itself.
    pub(crate) number: u64,
    /// Number of tasks in the last generation that used transactions. `None` if no generation did.
    pub(crate) fenced: Option<usize>,
    /// Whether tasks of earlier generations may still write.
    pub(crate) is_pending: bool,
}

impl Generation {
    /// The connector has made its tasks.
    pub(super) fn begin(&mut self) {
        self.number += 1;
        self.is_pending = true;
    }

    /// Earlier tasks cannot write any more.
    pub(super) fn fence(&mut self, tasks: usize) {
        (self.fenced, self.is_pending) = (Some(tasks), false);
    }
}
