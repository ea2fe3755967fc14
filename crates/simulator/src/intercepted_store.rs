//! Lets a test fail the calls of a node to the object store in the same way as those to its disk.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_env::sim::calls::Errno;
use ottla_env::sim::intercepted;
use ottla_remote_log::{
    CustomMetadata, IndexType, LogSegmentData, RemoteLogSegmentMetadata, RemoteStorageError, RemoteStorageManager,
};

use crate::remote_store::RemoteStore;

type Response<'a, T> = BoxFuture<'a, Result<T, RemoteStorageError>>;

#[derive(Debug)]
pub(crate) struct InterceptedStore(pub(crate) Arc<RemoteStore>);

/// `ETIMEDOUT` stands for a lost response, `EBADMSG` for an invalid one, and any other error for a failed request.
fn call<'a, T: Send + 'a>(operation: &'static str, object: String, request: Response<'a, T>) -> Response<'a, T> {
    Box::pin(async move {
        let Some(errno) = intercepted(operation, Path::new(&object)) else { return request.await };
        if errno == Errno::TIMEDOUT {
            let _ = request.await;
        }
        let error = if errno == Errno::BADMSG { RemoteStorageError::Invalid } else { RemoteStorageError::Unavailable };
        Err(error(errno.to_string()))
    })
}

impl RemoteStorageManager for InterceptedStore {
    fn copy_log_segment_data<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        data: &'a LogSegmentData,
    ) -> Response<'a, Option<CustomMetadata>> {
        call("upload", "segment".to_owned(), self.0.copy_log_segment_data(metadata, data))
    }

    fn fetch_log_segment<'a>(
        &'a self,
        metadata: &'a RemoteLogSegmentMetadata,
        position: u64,
        max_bytes: usize,
    ) -> Response<'a, Bytes> {
        call("download", "segment".to_owned(), self.0.fetch_log_segment(metadata, position, max_bytes))
    }

    fn fetch_index<'a>(&'a self, metadata: &'a RemoteLogSegmentMetadata, index: IndexType) -> Response<'a, Bytes> {
        call("download", format!("{index:?}"), self.0.fetch_index(metadata, index))
    }

    fn delete_log_segment_data<'a>(&'a self, metadata: &'a RemoteLogSegmentMetadata) -> Response<'a, ()> {
        call("delete", "segment".to_owned(), self.0.delete_log_segment_data(metadata))
    }
}
