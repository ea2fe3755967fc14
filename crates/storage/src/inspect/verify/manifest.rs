//! Reports segments that are missing or too short according to the manifest, which would look like retention or
//! compaction otherwise.

use super::partition::Partition;
use super::reporter::Reporter;
use crate::file_names::LOG;
use crate::inspect::finding::{Finding, Severity, Watcher};
use crate::manifest::Manifest;

pub(super) fn check(p: &Partition, reporter: &mut Reporter<'_>) {
    let read = || Manifest::read(&p.files.path).ok().flatten();
    let Some(manifest) = read() else { return };
    for (base_offset, size) in manifest.sizes_from(p.known.log_start.unwrap_or(0)) {
        let path = p.files.file(base_offset, LOG);
        let problem = match ottla_env::fs::file_len(&path) {
            Ok(len) if len >= size => continue,
            Ok(_) => "the segment is shorter than when it was synced",
            Err(_) => "the segment is missing",
        };
        // A running broker removes the manifest before it deletes or replaces segments.
        if !p.running() || read().as_ref() == Some(&manifest) {
            let remedy =
                "at its next startup, the broker copies the partition again if another replica has the records";
            reporter.found(Finding::new(Severity::Damage, path, problem).remedy(remedy));
        }
    }
}
