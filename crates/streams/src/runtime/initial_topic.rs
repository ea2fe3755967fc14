//! [`InitialTopic`]: tells the original partitions of a source from later ones.

use ottla_client::Uuid;

/// A source topic at the first start of an application.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InitialTopic {
    pub id: Option<Uuid>,
    pub partitions: i32,
}

impl InitialTopic {
    /// How many partitions of the topic with this ID existed at the first start.
    pub(super) fn partitions_of(self, id: Uuid) -> i32 {
        if self.id.is_none_or(|initial| initial == id) { self.partitions } else { 0 }
    }
}
