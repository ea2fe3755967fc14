//! The keys of stored offsets: `["connector",{"filename":"/a"}]`.

use ottla_connect_api::connector::SourceKey;
use ottla_connect_api::data::java;
use ottla_schemas::json::Json;

/// Reads connector and partition; `None` if the bytes are no such key.
pub(super) fn decode(key: &[u8]) -> Option<(String, SourceKey)> {
    serde_json::from_slice(key).ok()
}

/// A text that is the same for equal partitions.
pub(super) fn name(partition: &SourceKey) -> String {
    serde_json::to_string(partition).unwrap_or_default()
}

/// The key as Kafka's worker writes it, which has the members in the order of a Java `HashMap`.
pub(super) fn encode(connector: &str, partition: &SourceKey) -> Vec<u8> {
    let mut members: Vec<(String, Json)> =
        partition.iter().map(|(name, value)| (name.clone(), value.clone())).collect();
    java::sort_as_map(&mut members);
    serde_json::to_vec(&(connector, Json::Object(members))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_have_the_order_of_kafkas_worker() {
        for text in [r#"["a",{"kafka_partition":0,"kafka_topic":"lines"}]"#, r#"["a",{"filename":"/a"}]"#] {
            let (connector, partition) = decode(text.as_bytes()).unwrap();
            assert_eq!(String::from_utf8(encode(&connector, &partition)).unwrap(), text);
        }
        assert_eq!(decode(b"x"), None);
    }
}
