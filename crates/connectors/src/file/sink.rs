//! [`FileSink`]: the task that writes lines.

use std::io::{ErrorKind, Write as _};
use std::sync::Arc;

use ottla_connect_api::data::{Data, Value, append_java_text};
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkResult};
use ottla_connect_api::{DataError, Work};
use ottla_env::fs::File;
use ottla_env::task;
use parking_lot::Mutex;

/// Held from the look at the end of a file until the lines are there: the tasks of a connector share its file.
static APPENDING: Mutex<()> = Mutex::new(());

/// Appends the value of each record as a line to a file, or to standard output.
#[derive(Debug)]
pub(super) struct FileSink {
    path: Option<Arc<str>>,
    file: Option<Arc<File>>,
}

impl FileSink {
    pub(super) fn new(path: Option<String>) -> Self {
        Self { path: path.map(Arc::from), file: None }
    }

    async fn append(&mut self, lines: Vec<u8>) -> Result<(), DataError> {
        let (path, file) = (self.path.clone(), self.file.clone());
        let writing = task::blocking("connect-file-write", move || {
            let Some(path) = path else {
                let mut out = std::io::stdout().lock();
                out.write_all(&lines)?;
                return out.flush().map(|()| None);
            };
            let file = file.map_or_else(|| File::create(&*path).map(Arc::new), Ok)?;
            let _turn = APPENDING.lock();
            // Others may have appended or emptied the file since the last write.
            file.write_all_at(&lines, file.len()?)?;
            Ok(Some(file))
        });
        self.file = writing.await.map_err(|e: std::io::Error| DataError::new(e.to_string()))?;
        Ok(())
    }
}

/// Bytes are written as they are, other values as Java prints them. `text` is a buffer for the latter.
fn write_line(lines: &mut Vec<u8>, text: &mut String, data: &Data) {
    let is_logical = data.schema.as_ref().is_some_and(|schema| schema.logical().is_some());
    match &data.value {
        Value::Bytes(bytes) if !is_logical => lines.extend_from_slice(bytes),
        value => {
            text.clear();
            append_java_text(text, data.schema.as_deref(), value);
            lines.extend_from_slice(text.as_bytes());
        }
    }
    lines.push(b'\n');
}

impl Sink for FileSink {
    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        Box::pin(async move {
            let (mut lines, mut text) = (Vec::new(), String::new());
            // The records are freed before the write, after which another thread may run the task.
            for record in batch.records {
                write_line(&mut lines, &mut text, &record.record.value);
            }
            if !lines.is_empty() {
                self.append(lines).await?;
            }
            Ok(Progress::default())
        })
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async {
            let Some(file) = self.file.clone() else { return Ok(Progress::default()) };
            match task::blocking("connect-file-sync", move || file.sync_data()).await {
                // Devices such as /dev/null cannot be synchronized.
                Err(error) if !matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {
                    Err(error.into())
                }
                _ => Ok(Progress::default()),
            }
        })
    }
}
