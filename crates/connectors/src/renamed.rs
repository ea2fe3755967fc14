//! [`Renamed`]: stops a source whose offsets are stored only under another name.
//!
//! Such a task would start as a new one, or at the offset of another source, and skip or repeat data without an error.
//! Sources call it from [`Plugin::check_offsets`](ottla_connect_api::connector::Plugin::check_offsets).

use ottla_connect_api::DataError;
use ottla_connect_api::connector::SourceKey;

/// The stored offsets of a connector, each with its source partition.
pub(crate) type Stored = [(SourceKey, SourceKey)];

/// The values of a field of the stored partitions or offsets.
pub(crate) fn names<'s>(stored: &'s Stored, field: &'s str) -> impl Iterator<Item = &'s str> {
    stored.iter().filter_map(move |(partition, offset)| partition.get(field).or_else(|| offset.get(field))?.as_str())
}

/// The connector-specific parts of the error about a renamed source.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Renamed {
    /// The change of the configuration that resumes at the stored offset.
    pub(crate) resume: &'static str,
    /// What is lost or repeated after the offsets are reset.
    pub(crate) reset: &'static str,
}

impl Renamed {
    /// Fails if there are stored names and none is the configured one. The caller leaves out the names of independent
    /// sources, such as other tables.
    pub(crate) fn check<'s>(self, configured: &str, stored: impl Iterator<Item = &'s str>) -> Result<(), DataError> {
        let stored: Vec<&str> = stored.collect();
        let Some(other) = stored.first().filter(|_| !stored.contains(&configured)) else { return Ok(()) };
        let Self { resume, reset } = self;
        Err(DataError::new(format!(
            "the connector has a stored offset for '{other}', but none for '{configured}'. To resume without loss, \
             {resume}. If both names mean the same data, you can instead stop the connector and store the offset \
             under the new name (GET and PATCH /connectors/NAME/offsets). To start over, stop the connector and reset \
             its offsets (DELETE /connectors/NAME/offsets): {reset}"
        )))
    }
}
