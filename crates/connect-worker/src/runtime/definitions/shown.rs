//! [`Shown`]: the description of a property in the REST interface.

use ottla_connect_api::config::{ConfigKey, ConfigType, Importance};
use serde::Serialize;

use super::sources::WITHOUT_DEFAULT;
use super::{Common, Place};

/// The description of a property in the REST interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Shown {
    pub(crate) name: String,
    #[serde(rename = "type")]
    kind: &'static str,
    required: bool,
    default_value: Option<String>,
    importance: &'static str,
    documentation: &'static str,
    group: Option<String>,
    order_in_group: i32,
    width: &'static str,
    display_name: String,
    dependents: [(); 0],
}

impl Shown {
    /// A property of a plugin, which has no place in a form.
    pub(crate) fn of(key: &ConfigKey) -> Self {
        // The table of a plugin has an empty text where Kafka's has no default.
        let has_default = key.kind == ConfigType::List || key.default != Some("");
        Self {
            name: key.name.to_owned(),
            kind: kind(key.kind),
            required: key.default.is_none(),
            default_value: key.default.filter(|_| has_default).map(str::to_owned),
            importance: importance(key.importance),
            documentation: key.doc,
            group: None,
            order_in_group: -1,
            width: "NONE",
            display_name: key.name.to_owned(),
            dependents: [],
        }
    }

    /// A property of all connectors.
    pub(crate) fn of_common(common: &Common) -> Self {
        let Place { group, order, width, title } = common.place;
        let has_none = WITHOUT_DEFAULT.contains(&common.key.name);
        Self {
            default_value: common.key.default.filter(|_| !has_none).map(str::to_owned),
            group: Some(group.to_owned()),
            order_in_group: order,
            width,
            display_name: title.to_owned(),
            ..Self::of(&common.key)
        }
    }

    /// The same with another default.
    pub(crate) fn with_default(mut self, default: Option<&str>) -> Self {
        self.default_value = default.map(str::to_owned);
        self
    }

    /// The same property below a prefix, as one of a named transformation, predicate or converter.
    pub(crate) fn below(mut self, prefix: &str, group: &str, order: i32) -> Self {
        self.name.insert_str(0, prefix);
        self.group = Some(group.to_owned());
        self.order_in_group = order;
        self
    }

    pub(crate) fn default(&self) -> Option<&str> {
        self.default_value.as_deref()
    }

    pub(crate) fn group(&self) -> Option<&str> {
        self.group.as_deref()
    }
}

fn kind(kind: ConfigType) -> &'static str {
    match kind {
        ConfigType::Boolean => "BOOLEAN",
        ConfigType::String => "STRING",
        ConfigType::Int => "INT",
        ConfigType::Short => "SHORT",
        ConfigType::Long => "LONG",
        ConfigType::Double => "DOUBLE",
        ConfigType::List => "LIST",
        ConfigType::Class => "CLASS",
        ConfigType::Password => "PASSWORD",
    }
}

fn importance(importance: Importance) -> &'static str {
    match importance {
        Importance::High => "HIGH",
        Importance::Medium => "MEDIUM",
        Importance::Low => "LOW",
    }
}
