//! Reads topics to their end.

use std::time::Duration;

use ottla_client::state_topic::{CatchUp, ReadError, Timeout};
use ottla_client::{Admin, Consumer, ConsumerRecord, TopicPartition};

use crate::runtime::fault::Fault;

/// Time to read to the end of the topics.
pub(super) const READ_TIMEOUT: Timeout = Timeout::Total(Duration::from_secs(120));
/// One wait for records while the end of a topic is not reached. Transaction markers move the position without a
/// record.
pub(super) const STEP: Duration = Duration::from_millis(2);

impl From<ReadError> for Fault {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Client(error) => error.into(),
            ReadError::TimedOut { unread, after } => {
                let topics = unread.iter().map(|partition| &*partition.topic).collect::<Vec<_>>().join(", ");
                Self::new(500, format!("The internal Connect topics could not be read within {after:?}: {topics}"))
            }
        }
    }
}

/// Reads until the consumer has all that its partitions have now.
pub(crate) async fn read_to_end(
    admin: &Admin,
    consumer: &mut Consumer,
    partitions: Vec<TopicPartition>,
    replay: impl FnMut(&[ConsumerRecord]),
) -> Result<(), Fault> {
    Ok(CatchUp::start(admin, partitions, READ_TIMEOUT).await?.read(consumer, STEP, replay).await?)
}
