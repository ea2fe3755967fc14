//! [`Definition`]: what is stored with `CREATE MATERIALIZED VIEW`, so that replaying it never plans its query again.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::plan::{Column, Plan};
use super::{Result, refuse};
use crate::ast::SourceKind;
use crate::catalog::{Coding, Schema, Source, StatementError, Topic};
use crate::formats::{Captured, Format, FormatName, InferredObject, Wrapping};
use crate::scan::Inferred;
use crate::types::Field;

/// The version of the plans that this release creates. It must increase with any change that an earlier release would
/// run differently: in operators, state, repartition records or partitioning.
pub(crate) const PLAN_VERSION: u32 = 2;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Definition {
    version: u32,
    pub(crate) plan: Plan,
    pub(crate) inputs: Vec<ViewInput>,
    /// The partitions of the view's topic and of its stages.
    pub(crate) partitions: i32,
    /// How long after the watermark state is released. `None` keeps it.
    pub(crate) grace_ms: Option<i64>,
    /// When a server created the view.
    pub(crate) created_ms: Option<i64>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ViewInput {
    pub(crate) name: String,
    /// `None` for a stream, a table or a view, which the catalog has.
    pub(crate) topic: Option<TopicColumns>,
}

/// What was inferred about a topic without a stream or table.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TopicColumns {
    topic: String,
    key: Side,
    value: Side,
    /// The fields of its values, if they are JSON objects.
    json: Option<InferredObject>,
    /// Present if it is read as a captured table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    captured: Option<Captured>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Side {
    format: String,
    /// The name of its Protobuf message.
    message: Option<String>,
    is_wrapped: Option<bool>,
    columns: Vec<Column>,
}

impl Definition {
    pub(crate) fn new(mut plan: Plan, inputs: Vec<ViewInput>, partitions: i32, grace_ms: Option<i64>) -> Self {
        plan.standardize();
        Self { version: PLAN_VERSION, plan, inputs, partitions, grace_ms, created_ms: None }
    }

    /// Whether its results can differ from those of its query, because an earlier release has planned it.
    pub(crate) fn is_outdated(&self) -> bool {
        self.plan.is_version_1
    }

    /// Fails unless the text means the same plan when it is read again.
    pub(crate) fn to_text(&self) -> Result<String> {
        let text = serde_json::to_string(self).map_err(|error| StatementError::new(error.to_string()))?;
        match Self::parse(&text) {
            Ok(read) if read.plan.operators == self.plan.operators => Ok(text),
            Ok(_) => refuse("The plan of the view cannot be stored exactly. Cast its constants to their types."),
            Err(error) => refuse(format!("The plan of the view cannot be stored. Simplify its expressions. {error}")),
        }
    }

    pub(crate) fn parse(text: &str) -> Result<Self> {
        #[derive(Deserialize)]
        struct Version {
            version: u32,
        }
        let unreadable = |error| StatementError(format!("The plan of the view cannot be read: {error}"));
        match serde_json::from_str(text).map_err(unreadable)? {
            Version { version: version @ ..=PLAN_VERSION } => {
                let mut definition: Self = serde_json::from_str(text).map_err(unreadable)?;
                match version {
                    ..=1 => definition.plan.is_version_1 = true,
                    _ => definition.plan.standardize(),
                }
                Ok(definition)
            }
            Version { version } => {
                refuse(format!("The view has plan version {version}, which requires a later release."))
            }
        }
    }

    /// The number of partitions of each stage.
    pub(super) fn stage_partitions(&self) -> Vec<i32> {
        self.plan.single_stages.iter().map(|is_single| if *is_single { 1 } else { self.partitions }).collect()
    }
}

impl Side {
    fn new<'f>(coding: &Coding, fields: impl Iterator<Item = &'f Field>) -> Self {
        Self {
            format: coding.format.name().name().to_owned(),
            message: coding.format.schema_name().map(str::to_owned),
            is_wrapped: (coding.wrapping != Wrapping::Default).then_some(coding.wrapping == Wrapping::Wrapped),
            columns: fields.map(|field| Column(field.name.clone(), field.sql_type.clone())).collect(),
        }
    }

    fn coding(&self) -> Result<Coding> {
        let format = Format::from(self.format.parse::<FormatName>()?);
        let format = self.message.iter().fold(format, |format, name| format.with_schema_name(name));
        Ok(Coding { format, wrapping: self.is_wrapped.into() })
    }

    fn fields(&self) -> Vec<Field> {
        self.columns
            .iter()
            .map(|Column(name, sql_type)| Field { name: name.clone(), sql_type: sql_type.clone() })
            .collect()
    }
}

impl TopicColumns {
    pub(crate) fn new(source: &Source, Inferred { object: json, captured, .. }: Inferred) -> Self {
        let Source { topic, schema, .. } = source;
        let (key, value) = (Side::new(&topic.key, schema.key()), Side::new(&topic.value, schema.value()));
        Self { topic: topic.name.clone(), key, value, json, captured }
    }

    pub(super) fn take_inferred(&mut self) -> Inferred {
        Inferred { object: self.json.take(), captured: self.captured.clone(), ..Inferred::default() }
    }

    /// The topic as a stream, or as a captured table.
    pub(crate) fn source(&self, name: &str) -> Result<Arc<Source>> {
        Ok(Arc::new(Source {
            name: name.to_owned(),
            kind: if self.captured.is_some() { SourceKind::Table } else { SourceKind::Stream },
            schema: Schema::of(self.key.fields(), self.value.fields()),
            topic: Topic {
                name: self.topic.clone(),
                key: self.key.coding()?,
                value: self.value.coding()?,
                window: None,
            },
            timestamp: None,
            is_query_result: false,
            is_read_only: true,
            text: String::new(),
        }))
    }
}
