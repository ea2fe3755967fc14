//! Previews of changes to the configuration of a topic, a group or a broker.

use ottla_admin::configs::can_delete_records;
use ottla_client::admin::ConfigResource;
use serde_json::json;

use super::configs::{self, UNSET};
use super::preview::{Preview, topic_ids};
use crate::fault::Fault;
use crate::parameters::Arguments;
use crate::scope::Scope;

/// Validates the change, and shows the values that it replaces.
pub(super) async fn preview(scope: &Scope, resource: ConfigResource, arguments: &Arguments) -> Result<Preview, Fault> {
    let admin = scope.admin()?;
    let validated = configs::alter(&admin, &resource, arguments).await?;
    let current = admin.describe_configs(&resource).await?;
    let topic = if let ConfigResource::Topic(name) = &resource { Some(name.clone()) } else { None };
    let unset = arguments.texts(UNSET.name());
    let set = validated["set"].as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value.as_str()));
    let (mut replaced, mut sentences) = (Vec::new(), Vec::new());
    for (name, new) in set.chain(unset.iter().map(|name| (name.trim(), None))) {
        let entry = current.iter().find(|entry| entry.name == name);
        let old = entry.and_then(|entry| entry.value.as_deref());
        let from = old.filter(|old| !old.is_empty()).map(|old| format!(" from {old}")).unwrap_or_default();
        let is_public = entry.is_some_and(|entry| !entry.is_sensitive);
        let to = new.map_or("its default", |new| if is_public { new } else { "the given value" });
        let risk = if topic.is_some() && can_delete_records(name, old, new) { " This can delete records." } else { "" };
        sentences.push(format!("Changes {name}{from} to {to}.{risk}"));
        replaced.push(json!([name, old]));
    }
    let ids = topic_ids(&admin, Vec::from_iter(topic)).await?;
    Ok(Preview::of((ids, replaced)).saying(sentences).showing(validated))
}
