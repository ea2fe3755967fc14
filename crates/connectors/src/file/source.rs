//! [`FileSource`]: the task that reads lines.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{OffsetReader, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Record, Schema, Type, Value};
use ottla_connect_api::position::{CompactRecord, OffsetSeries, SourcePosition, expand};
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::fs::{self, File};
use ottla_env::{task, time};
use ottla_schemas::json::Json;

use super::input;
use super::lines::Lines;
use super::properties::{BATCH_SIZE, SOURCE_FILE, TOPIC};
use crate::renamed::{self, Renamed, Stored};
use crate::warnings;

/// The member of an offset.
const POSITION: &str = "position";
/// The most bytes of one read.
const CHUNK_BYTES: usize = 256 << 10;
/// The wait for a file that is missing, or that has no new line.
const IDLE: Duration = Duration::from_millis(200);

/// The values of the properties.
#[derive(Debug)]
struct Settings {
    path: Option<Arc<str>>,
    topic: String,
    batch_size: usize,
    is_tolerant: bool,
}

fn settings(config: &Config) -> Result<Settings, DataError> {
    Ok(Settings {
        path: super::path(config, &SOURCE_FILE).map(Arc::from),
        topic: config.string(&TOPIC)?,
        batch_size: usize::try_from(config.int(&BATCH_SIZE)?).unwrap_or(1).max(1),
        is_tolerant: config.0.get("errors.tolerance").is_some_and(|value| value.trim().eq_ignore_ascii_case("all")),
    })
}

/// Fails if the file has an offset under another of its paths. A different file starts at its beginning.
pub(super) fn check_offsets(config: &Config, stored: &Stored) -> Result<(), DataError> {
    let Some(path) = settings(config)?.path else { return Ok(()) };
    let Ok(id) = fs::file_id(&*path) else { return Ok(()) };
    let same = renamed::names(stored, "filename").filter(|other| fs::file_id(other).is_ok_and(|other| other == id));
    Renamed { resume: "set file to the stored path", reset: "all lines are read again" }.check(&path, same)
}

pub(super) fn task(config: &Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
    let settings = settings(config)?;
    Ok(Box::new(FileSource {
        settings,
        offsets,
        file: None,
        file_id: None,
        is_replaced: false,
        position: 0,
        lines: Lines::default(),
        schema: Arc::new(Schema::new(Type::String)),
        health: Health::default(),
        has_invalid_line: false,
    }))
}

/// Reads a file from the stored position on, or standard input.
#[derive(Debug)]
struct FileSource {
    settings: Settings,
    offsets: Arc<dyn OffsetReader>,
    file: Option<Arc<File>>,
    file_id: Option<u64>,
    /// Whether the task has reported that the file was truncated or replaced.
    is_replaced: bool,
    /// Where the bytes in `lines` begin.
    position: u64,
    lines: Lines,
    schema: Arc<Schema>,
    health: Health,
    /// Whether the line at `position` is not valid UTF-8. The next poll fails.
    has_invalid_line: bool,
}

impl SourceTask for FileSource {
    fn health(&self) -> Health {
        self.health.clone()
    }

    fn needs_user(&self) -> bool {
        self.has_invalid_line
    }

    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        expand(self.poll_compact())
    }

    fn poll_compact(&mut self) -> Work<'_, Result<Vec<CompactRecord>, DataError>> {
        Box::pin(async {
            if self.has_invalid_line {
                return Err(DataError::needs_operator(format!(
                    "the line at byte {} is not valid UTF-8; convert the rest of the file, or skip such lines with \
                     errors.tolerance=all",
                    self.position
                )));
            }
            loop {
                let lines = self.lines.take(self.settings.batch_size);
                if !lines.is_empty() {
                    return Ok(self.records(lines));
                }
                if !self.read().await? {
                    time::sleep(IDLE).await;
                    return Ok(Vec::new());
                }
            }
        })
    }
}

impl FileSource {
    /// Reads the next bytes of the file. Returns false at the end of the file. Dropping the future loses no bytes.
    async fn read(&mut self) -> Result<bool, DataError> {
        let Some(path) = self.settings.path.clone() else {
            let bytes = input::next().await?;
            return bytes.map_or(Ok(false), |bytes| self.lines.push(&bytes).map(|()| true));
        };
        let Some(file) = self.open(Arc::clone(&path)).await? else { return Ok(false) };
        let from = self.position + self.lines.pending() as u64;
        let bytes = task::blocking("connect-file-read", move || {
            let mut bytes = vec![0; CHUNK_BYTES];
            let len = file.read_at(&mut bytes, from)?;
            bytes.truncate(len);
            Ok(bytes)
        });
        let bytes = bytes.await.map_err(|e: std::io::Error| DataError::new(e.to_string()))?;
        self.lines.push(&bytes)?;
        if bytes.is_empty() && !self.is_replaced {
            self.check_replaced(path, from).await;
        }
        Ok(!bytes.is_empty())
    }

    /// Reports a path that now names another file, or one that is shorter than the bytes already read.
    async fn check_replaced(&mut self, path: Arc<str>, read: u64) {
        let opened = self.file_id;
        let check = move || {
            fs::file_len(&*path).is_ok_and(|len| len < read)
                || fs::file_id(&*path).ok().zip(opened).is_some_and(|(current, opened)| current != opened)
        };
        self.is_replaced = task::blocking("connect-file-check", check).await;
        if self.is_replaced {
            warnings::FILE_REPLACED.report("");
        }
    }

    /// The open file, or `None` while it is missing.
    async fn open(&mut self, path: Arc<str>) -> Result<Option<Arc<File>>, DataError> {
        if let Some(file) = &self.file {
            return Ok(Some(Arc::clone(file)));
        }
        let stored = self.offsets.offset(&self.partition()).await?;
        let opened = Arc::clone(&path);
        let opening = task::blocking("connect-file-open", move || {
            File::open(&*opened).map(|file| (file, fs::file_id(&*opened).ok()))
        });
        let (file, id) = match opening.await {
            Ok((file, id)) => (Arc::new(file), id),
            Err(e) if e.kind() == ErrorKind::NotFound => {
                let cause = format!("waiting for the file {path}, which does not exist");
                if self.health.outage().is_none() {
                    tracing::warn!("{cause}");
                }
                self.health.blocked(cause);
                return Ok(None);
            }
            Err(e) => return Err(DataError::new(e.to_string())),
        };
        self.health.working();
        self.position = stored.as_ref().map_or(Ok(0), position)?;
        (self.file, self.file_id) = (Some(Arc::clone(&file)), id);
        Ok(Some(file))
    }

    fn partition(&self) -> SourceKey {
        let path = self.settings.path.as_ref().map_or(Json::Null, |path| Json::String(path.to_string()));
        SourceKey::from([("filename".to_owned(), path)])
    }

    fn records(&mut self, lines: Vec<(Option<String>, usize)>) -> Vec<CompactRecord> {
        let series = Arc::new(OffsetSeries {
            partition: self.partition(),
            common: SourceKey::new(),
            member: POSITION,
            reports_each_write: false,
        });
        let now = time::wall_clock_ms();
        let records = lines.into_iter().map_while(|(line, len)| {
            self.has_invalid_line = line.is_none() && !self.settings.is_tolerant;
            if self.has_invalid_line {
                return None;
            }
            // A record without a topic only advances the position.
            let topic = if line.is_some() {
                self.settings.topic.clone()
            } else {
                warnings::RECORD_SKIPPED.report("");
                tracing::warn!(byte = self.position, "skipped a line that is not valid UTF-8");
                String::new()
            };
            self.position += len as u64;
            let position = if self.file.is_some() {
                SourcePosition::InSeries(Arc::clone(&series), self.position.into())
            } else {
                SourcePosition::Keys(series.partition.clone(), SourceKey::from([(POSITION.to_owned(), Json::Null)]))
            };
            Some(CompactRecord {
                position,
                record: Record {
                    topic,
                    partition: None,
                    key: Data::NULL,
                    value: Data {
                        schema: Some(Arc::clone(&self.schema)),
                        value: line.map_or(Value::Null, Value::String),
                    },
                    timestamp_ms: Some(now),
                    headers: Vec::new(),
                },
            })
        });
        records.collect()
    }
}

/// The number in a stored offset.
fn position(offset: &SourceKey) -> Result<u64, DataError> {
    match offset.get(POSITION) {
        None | Some(Json::Null) => Ok(0),
        Some(Json::Number(number)) if number.is_u64() => Ok(number.as_u64().unwrap_or_default()),
        Some(other) => Err(DataError::new(format!("the stored position {other} is not a valid file position"))),
    }
}
