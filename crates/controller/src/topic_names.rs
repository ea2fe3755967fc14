//! Topic names that can collide. Metric names replace dots by underscores, so two topics must not differ in these
//! characters alone (Kafka: `ReplicationControlManager.topicsWithCollisionChars`). Some file systems ignore case.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metadata::{MetadataImage, MetadataRecord};

/// The topic names, grouped by their [`normalized`] form.
#[derive(Debug, Default)]
pub(crate) struct TopicNames {
    similar: BTreeMap<String, Vec<Arc<str>>>,
}

impl TopicNames {
    /// The names of an image.
    pub(crate) fn of(image: &MetadataImage) -> Self {
        let mut names = Self::default();
        image.topics.iter().for_each(|topic| names.add(&topic.name));
        names
    }

    /// Follows records that are replayed on the image `before`.
    pub(crate) fn replay(&mut self, before: &MetadataImage, records: &[MetadataRecord]) {
        for record in records {
            match record {
                MetadataRecord::Topic(topic) => self.add(&topic.name),
                MetadataRecord::RemoveTopic(removed) => {
                    if let Some(topic) = before.topics.by_id(removed.topic_id) {
                        self.remove(&topic.name);
                    }
                }
                _ => {}
            }
        }
    }

    /// An existing topic with the same metric name.
    pub(crate) fn collision(&self, name: &str) -> Option<&str> {
        self.similar_to(name).find(|other| metric_name(other) == metric_name(name))
    }

    /// An existing topic whose name differs only in case.
    pub(crate) fn case_collision(&self, name: &str) -> Option<&str> {
        self.similar_to(name).find(|other| other.eq_ignore_ascii_case(name))
    }

    fn similar_to(&self, name: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.similar.get(&normalized(name)).into_iter().flatten().map(AsRef::as_ref)
    }

    pub(crate) fn add(&mut self, name: &str) {
        self.similar.entry(normalized(name)).or_default().push(name.into());
    }

    fn remove(&mut self, name: &str) {
        let key = normalized(name);
        if let Some(names) = self.similar.get_mut(&key) {
            names.retain(|other| **other != *name);
            if names.is_empty() {
                self.similar.remove(&key);
            }
        }
    }
}

fn metric_name(name: &str) -> String {
    name.replace('.', "_")
}

/// The metric name in lowercase.
fn normalized(name: &str) -> String {
    metric_name(name).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use ottla_metadata::records::{RemoveTopicRecord, TopicRecord};
    use ottla_protocol::ids::Uuid;

    use super::*;
    use crate::testing::Cluster;

    #[test]
    fn names_follow_the_replayed_records() {
        let mut cluster = Cluster::new(1);
        let topic_id = Uuid([7; 16]);
        cluster.apply(&[TopicRecord { name: "a.b".into(), topic_id }.into()]);
        let mut names = TopicNames::of(&cluster.image);
        assert_eq!(
            (names.collision("a_b"), names.collision("a.b"), names.collision("ab")),
            (Some("a.b"), Some("a.b"), None)
        );
        names.replay(&cluster.image, &[RemoveTopicRecord { topic_id }.into()]);
        assert_eq!(names.collision("a_b"), None);
        names.replay(&cluster.image, &[TopicRecord { name: "a_b".into(), topic_id }.into()]);
        assert_eq!(names.collision("a.b"), Some("a_b"));
    }
}
