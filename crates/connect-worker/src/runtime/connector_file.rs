//! [`read_connector`]: a connector from a JSON file, as Kafka's standalone worker takes it.

use ottla_connect_api::config::Config;
use serde::Deserialize;

use super::definitions::NAME;
use super::given::Given;

/// A file that has no connector.
#[derive(Debug, thiserror::Error)]
#[error("the file does not define a connector: {0}")]
pub struct InvalidFile(#[from] serde_json::Error);

/// The body that would create the connector, or its configuration alone.
#[derive(Deserialize)]
#[serde(untagged)]
enum Content {
    Request { name: String, config: Given },
    Config(Given),
}

/// Reads the JSON of a connector: `{"name": …, "config": {…}}`, or its properties alone.
///
/// # Errors
/// When it is neither.
pub fn read_connector(json: &str) -> Result<Config, InvalidFile> {
    Ok(match serde_json::from_str(json)? {
        Content::Request { name, config } => {
            let mut config = config.into_config();
            config.0.entry(NAME.name.to_owned()).or_insert(name);
            config
        }
        Content::Config(config) => config.into_config(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_a_file_are_read() {
        let expected = Config([("name".to_owned(), "a".to_owned()), ("topic".to_owned(), "t".to_owned())].into());
        for json in [r#"{"name":"a","config":{"topic":"t"}}"#, r#"{"name":"a","topic":"t","x":null}"#] {
            assert_eq!(read_connector(json).unwrap(), expected, "{json}");
        }
        assert!(read_connector("[]").is_err() && read_connector("{").is_err());
    }
}
