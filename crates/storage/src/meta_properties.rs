//! `meta.properties`: the cluster id, node id and directory id of a log directory. Kafka class: `MetaProperties`.
//!
//! ```text
//! #
//! #Tue Nov 24 18:00:00 UTC 2026
//! cluster.id=MkU3OEVBNTcwNTJENDM2Qg
//! directory.id=9Qy3cUhOSkG3E2rSYxBzVA
//! node.id=1
//! version=1
//! ```
//! A Java properties file. Version 0 is from clusters with ZooKeeper and names the node `broker.id`. It is read but
//! not written.

use std::path::{Path, PathBuf};

use ottla_config::java_properties;
use ottla_env::fs;
use ottla_protocol::Uuid;

/// Name of the file.
pub const FILE_NAME: &str = "meta.properties";

/// Content of `meta.properties`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetaProperties {
    /// Version of the file, 0 or 1.
    pub version: i32,
    /// The cluster id. Any text is valid; Kafka's tools generate a UUID.
    pub cluster_id: String,
    /// The node id; `broker.id` in version 0.
    pub node_id: i32,
    /// The directory id (KIP-858); None in files written before Kafka 3.7.
    pub directory_id: Option<Uuid>,
}

/// Errors of reading or writing `meta.properties`.
#[derive(Debug, thiserror::Error)]
pub enum MetaPropertiesError {
    /// A key is missing, or its value is invalid.
    #[error("{}: {reason}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// Why it is invalid.
        reason: String,
    },
    /// The file cannot be read or written.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl MetaProperties {
    /// Reads the file in `dir`; None if there is none.
    ///
    /// # Errors
    /// When it cannot be read, or is invalid.
    pub fn read(dir: &Path) -> Result<Option<Self>, MetaPropertiesError> {
        let path = dir.join(FILE_NAME);
        if !fs::try_exists(&path)? {
            return Ok(None);
        }
        let text =
            String::from_utf8(fs::read(&path)?).map_err(|error| format!("it is not UTF-8: {}", error.utf8_error()));
        text.and_then(|text| Self::parse(&text))
            .map(Some)
            .map_err(|reason| MetaPropertiesError::Invalid { path, reason })
    }

    /// Writes the file into `dir`, atomically and synced.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn write(&self, dir: &Path) -> Result<(), MetaPropertiesError> {
        let path = dir.join(FILE_NAME);
        Ok(fs::write_atomically(&path, self.to_text())?)
    }

    fn to_text(&self) -> String {
        let directory = self.directory_id.map_or(String::new(), |id| format!("directory.id={id}\n"));
        format!("#\ncluster.id={}\n{directory}node.id={}\nversion=1\n", escape(&self.cluster_id), self.node_id)
    }

    fn parse(text: &str) -> Result<Self, String> {
        if let Some(c) = text.chars().find(|c| c.is_control() && !c.is_ascii_whitespace()) {
            return Err(format!("it contains the character {c:?}, which is invalid in a properties file"));
        }
        let properties = java_properties::parse(FILE_NAME, text.as_bytes());
        let properties = properties.map_err(|error| format!("line {}: {}", error.line, error.what))?;
        let value = |key: &str| properties.iter().rfind(|property| property.key == key);
        let get = |key: &str| value(key).map(|found| found.value.as_str()).ok_or_else(|| format!("{key} is missing"));
        let number = |key: &str| {
            get(key).and_then(|v| v.trim().parse::<i32>().map_err(|_| format!("{key}={v} is not a number")))
        };
        let version = number("version")?;
        let node_id = match version {
            0 => number("broker.id")?,
            1 => number("node.id")?,
            other => return Err(format!("version={other} is unknown; this release supports 0 and 1")),
        };
        let directory_id = match get("directory.id") {
            Ok(id) => Some(id.trim().parse().map_err(|e| format!("directory.id: {e}"))?),
            Err(_) => None,
        };
        Ok(Self { version, cluster_id: get("cluster.id")?.to_owned(), node_id, directory_id })
    }
}

/// Escapes a value as Java does, so that it stays on its line.
fn escape(value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    for (at, c) in value.char_indices() {
        match c {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            '\x0c' => escaped.push_str("\\f"),
            c if c.is_control() => escaped.push_str(&format!("\\u{:04X}", u32::from(c))),
            '\\' | ':' | '=' | '#' | '!' => escaped.extend(['\\', c]),
            // A blank before the value would belong to the separator.
            ' ' if at == 0 => escaped.push_str("\\ "),
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(MetaProperties::read(dir.path()).expect("none"), None);
        let meta = MetaProperties {
            version: 1,
            cluster_id: "MkU3OEVBNTcwNTJENDM2Qg".to_owned(),
            node_id: 3,
            directory_id: Some(Uuid(*b"0123456789abcdef")),
        };
        meta.write(dir.path()).expect("written");
        assert_eq!(MetaProperties::read(dir.path()).expect("read"), Some(meta));
    }

    #[test]
    fn any_cluster_id_stays_on_its_line() {
        let meta = |cluster_id: &str| MetaProperties {
            version: 1,
            cluster_id: cluster_id.to_owned(),
            node_id: 1,
            directory_id: None,
        };
        // Apache Kafka 4.4 writes the same, but for the last one.
        for (id, written) in [
            ("a\nnode.id=2", r"a\nnode.id\=2"),
            ("  x ", r"\  x "),
            (r"a\b=c#d", r"a\\b\=c\#d"),
            ("a b", "a b"),
            ("ü", "ü"),
            ("a\u{85}\u{1}", r"a\u0085\u0001"),
        ] {
            let text = meta(id).to_text();
            assert!(text.contains(&format!("\ncluster.id={written}\n")), "{text}");
            assert_eq!(MetaProperties::parse(&text).expect("parses"), meta(id));
        }
    }

    #[test]
    fn javas_own_form_is_read() {
        let text = "#\n#Tue Nov 24 18:00:00 UTC 2026\ncluster.id=a\\:b\nnode.id=1\nversion=1\n";
        let meta = MetaProperties::parse(text).expect("parses");
        assert_eq!((meta.cluster_id.as_str(), meta.node_id, meta.directory_id), ("a:b", 1, None));
        let old = MetaProperties::parse("version=0\nbroker.id=9\ncluster.id=c").expect("version 0");
        assert_eq!((old.version, old.node_id), (0, 9));
        for wrong in [
            "",
            "version=2\nnode.id=1\ncluster.id=c",
            "version=1\ncluster.id=c",
            "version=1\nnode.id=x\ncluster.id=c",
            // A lost disk sector once produced a cluster id with zeros.
            "version=1\nnode.id=1\ncluster.id=c\0\0\0",
        ] {
            assert!(MetaProperties::parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
