//! Finds the last records of partitions. Transaction markers, aborted records and compaction gaps take offsets too.

use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_client::admin::OffsetSpec;
use ottla_client::config::IsolationLevel;
use ottla_client::{Admin, Cluster, Error, RangeReader, RecordView, TopicPartition};

const CONCURRENT_PARTITIONS: usize = 16;
/// The maximum number of offsets that are held in memory for a partition.
const MAX_WINDOW: i64 = 1 << 18;
const FETCH_BYTES: i32 = 1 << 20;

/// For each partition, the offset from which a consumer reads `count` records.
pub(super) async fn offsets(
    cluster: &Cluster,
    isolation: IsolationLevel,
    ranges: &BTreeMap<TopicPartition, Range<i64>>,
    count: i64,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let reader = match isolation {
        IsolationLevel::ReadCommitted => RangeReader::committed(cluster),
        IsolationLevel::ReadUncommitted => RangeReader::new(cluster),
    };
    let (reader, admin) = (&reader.without_wait_for_repair(), Admin::with_cluster(cluster.clone()));
    let wanted = ranges.keys().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
    let searches = admin.list_offsets_with(&wanted, isolation).await?.into_iter().map(|(tp, end)| async move {
        let start = ranges.get(&tp).map_or(0, |range| range.start);
        let offset = find(reader, &tp, start..end?.offset, count).await?;
        Ok((tp, offset))
    });
    stream::iter(Vec::from_iter(searches)).buffer_unordered(CONCURRENT_PARTITIONS).try_collect().await
}

/// Reads backward in growing windows until it has seen `missing` records.
async fn find(
    reader: &RangeReader,
    tp: &TopicPartition,
    mut unread: Range<i64>,
    mut missing: i64,
) -> Result<i64, Error> {
    let mut window = missing.min(MAX_WINDOW);
    while unread.end - unread.start > missing {
        let start = unread.start.max(unread.end - window);
        let (mut next, mut offsets) = (start, Vec::new());
        while next < unread.end {
            let note = |record: &RecordView<'_>| {
                offsets.push(record.offset);
                false
            };
            next = match reader.read(tp, next..unread.end, FETCH_BYTES, note).await {
                Ok(piece) => piece.next_offset,
                // The consumer reports deleted and corrupt records if it reaches them.
                Err(Error::NoOffset { .. } | Error::CorruptRecords { .. }) => return Ok(unread.end - missing),
                Err(error) => return Err(error),
            };
        }
        if let Some(first) = usize::try_from(missing - 1).ok().and_then(|later| offsets.iter().nth_back(later)) {
            return Ok(*first);
        }
        (missing, unread.end, window) = (missing - offsets.len() as i64, start, MAX_WINDOW.min(window * 4));
    }
    Ok(unread.start)
}
