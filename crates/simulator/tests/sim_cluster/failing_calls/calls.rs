//! The kinds of calls, their plausible errors, and when one fails.

use std::fmt;
use std::path::Path;

use ottla_env::sim::calls::Call;

use super::*;

const MINUTE_MS: u64 = 60_000;

/// The calls of one task that do the same to the same type of file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    task: &'static str,
    pub(super) operation: String,
    file: String,
}

impl Kind {
    fn of(call: &Call<'_>) -> Self {
        let name = call.path.file_name().unwrap_or_default().to_string_lossy();
        let is_in_log_dir = call.path.components().count() == 3;
        let file = match name.split_once("-0") {
            Some((_, suffix)) if is_in_log_dir && suffix.is_empty() => "partition",
            Some((_, suffix)) if is_in_log_dir => suffix.rsplit('-').next().unwrap_or_default(),
            _ if call.path == Path::new(DATA) || call.path == Path::new(OTHER_DIR) => "log directory",
            _ => name.trim_start_matches(|c: char| c.is_ascii_digit() || c == '-'),
        };
        let owner = if call.path.to_string_lossy().contains("__cluster_metadata") { " of the metadata" } else { "" };
        let file = file.replace(|c: char| c.is_ascii_digit(), "") + owner;
        Self { task: call.task, operation: call.operation.to_owned(), file }
    }

    pub(super) fn errors(&self) -> &'static [(&'static str, Errno)] {
        const EIO: (&str, Errno) = ("EIO", Errno::IO);
        const ENOSPC: (&str, Errno) = ("ENOSPC", Errno::NOSPC);
        const ENOMEM: (&str, Errno) = ("ENOMEM", Errno::NOMEM);
        const ETIMEDOUT: (&str, Errno) = ("ETIMEDOUT", Errno::TIMEDOUT);
        const EACCES: (&str, Errno) = ("EACCES", Errno::ACCESS);
        match &*self.operation {
            "read" => &[EIO, ("ENODATA", Errno::NODATA), ETIMEDOUT, ENOMEM],
            "open" | "list" => &[EIO, ("EMFILE", Errno::MFILE), EACCES],
            "stat" | "evict" => &[EIO, ENOMEM],
            "sync" => &[EIO, ENOSPC],
            "upload" | "download" | "delete" => &[EIO, ETIMEDOUT, ("EBADMSG", Errno::BADMSG)],
            _ => &[EIO, ENOSPC, ENOMEM],
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Lasting {
    Once,
    Twice,
    Minute,
}

/// The calls of a kind fail from the `nth` on.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) kind: Kind,
    pub(super) nth: u64,
    pub(super) lasting: Lasting,
    pub(super) errno: (&'static str, Errno),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind: Kind { task, operation, file }, nth, lasting, errno: (errno, _) } = self;
        write!(f, "{task} {operation} {file}, call {nth}, {lasting:?}, {errno}")
    }
}

/// Counts the calls of a host, and fails some.
#[derive(Default)]
pub(super) struct Interceptor {
    failure: Option<Failure>,
    counts: BTreeMap<Kind, u64>,
    /// When a failure for a minute ends.
    until_ms: Option<u64>,
    now_ms: u64,
}

pub(super) struct Installed(Host, Arc<Mutex<Interceptor>>);

impl Interceptor {
    pub(super) fn install(host: &Host, failure: Option<Failure>) -> Installed {
        let shared = Arc::new(Mutex::new(Self { failure, ..Self::default() }));
        let own = Arc::clone(&shared);
        host.intercept_calls(move |call| own.lock().decide(&call));
        Installed(host.clone(), shared)
    }

    fn decide(&mut self, call: &Call<'_>) -> Option<Errno> {
        self.now_ms = call.at_ms;
        let is_other = |Failure { kind, .. }: &Failure| (kind.task, &*kind.operation) != (call.task, call.operation);
        if self.failure.as_ref().is_some_and(is_other) {
            return None;
        }
        let kind = Kind::of(call);
        let count = self.counts.entry(kind.clone()).and_modify(|count| *count += 1).or_insert(1);
        let failure = self.failure.as_ref().filter(|failure| failure.kind == kind && *count >= failure.nth)?;
        let fails = match failure.lasting {
            Lasting::Once => *count == failure.nth,
            Lasting::Twice => *count <= failure.nth + 1,
            Lasting::Minute => call.at_ms < *self.until_ms.get_or_insert(call.at_ms + MINUTE_MS),
        };
        fails.then_some(failure.errno.1)
    }
}

impl Installed {
    /// Waits for the end of the failures. Without any, returns the number of calls of each kind.
    pub(super) async fn end(self) -> BTreeMap<Kind, u64> {
        let left_ms = {
            let state = self.1.lock();
            state.until_ms.map_or(0, |until_ms| until_ms.saturating_sub(state.now_ms))
        };
        sleep_ms(left_ms).await;
        self.0.intercept_calls(|_| None);
        std::mem::take(&mut self.1.lock().counts)
    }
}
