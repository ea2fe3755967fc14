//! What brokers and delayed delivery must agree on.

/// The end of the name of a waiting topic.
pub const WAITING_SUFFIX: &str = ".later";

/// Size limit of the decompressed records of a batch in a waiting topic. Delivery holds a whole batch in memory.
pub const MAX_BATCH_BYTES: usize = 64 << 20;
