//! Streams groups (KIP-1071): the topology that their members run, and the tasks of each member.

use ottla_protocol::messages::streams_group_describe_request::StreamsGroupDescribeRequest;
use ottla_protocol::messages::streams_group_describe_response as r;

use super::Admin;
use crate::error::Error;

/// A streams group: topology and members.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsGroupDescription {
    /// Group id, which is the `application.id`.
    pub id: String,
    /// State, such as `Stable` or `NotReady`.
    pub state: String,
    /// Epoch of the group.
    pub epoch: i32,
    /// Group epoch of the target assignment.
    pub assignment_epoch: i32,
    /// Epoch of the topology; `None` while the coordinator has no topology.
    pub topology_epoch: Option<i32>,
    /// Parts of the topology.
    pub subtopologies: Vec<SubtopologyDescription>,
    /// Members.
    pub members: Vec<StreamsMemberDescription>,
}

/// A part of a topology. A task runs it for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubtopologyDescription {
    /// Subtopology id.
    pub id: String,
    /// Topics of other applications that it reads.
    pub source_topics: Vec<String>,
    /// Repartition topics that it reads.
    pub repartition_source_topics: Vec<String>,
    /// Changelogs of its state stores.
    pub changelog_topics: Vec<String>,
}

/// A member of a streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsMemberDescription {
    /// Member id.
    pub id: String,
    /// `client.id`.
    pub client_id: String,
    /// Where it connects from.
    pub client_host: String,
    /// Id of the process. Its threads are members of their own.
    pub process_id: String,
    /// Epoch of the member.
    pub epoch: i32,
    /// Whether it uses the classic protocol.
    pub is_classic: bool,
    /// Its tasks.
    pub assignment: StreamsAssignment,
    /// Its tasks once the group has the target assignment.
    pub target: StreamsAssignment,
    /// Its `client.tag.*` properties, without the prefix.
    #[doc(hidden)]
    pub client_tags: Vec<(String, String)>,
}

/// The tasks of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsAssignment {
    /// Tasks that process records.
    pub active: Vec<StreamsTasks>,
    /// Tasks that keep copies of state stores.
    pub standby: Vec<StreamsTasks>,
    /// Tasks that restore state stores before they become active here.
    pub warmup: Vec<StreamsTasks>,
}

/// The tasks of a subtopology, one for each partition.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsTasks {
    /// Subtopology id.
    pub subtopology: String,
    /// Partitions.
    pub partitions: Vec<i32>,
}

impl Admin {
    /// A streams group with its topology, members and tasks.
    ///
    /// # Errors
    /// When it is no streams group, may not be described, or its coordinator does not answer.
    pub async fn describe_streams_group(&self, group: &str) -> Result<StreamsGroupDescription, Error> {
        let coordinator = self.coordinator(group);
        let request = StreamsGroupDescribeRequest { group_ids: vec![group], ..Default::default() };
        let described = coordinator.ask("describing a streams group", &request, |response| {
            let decoded = response.decode()?;
            let found = decoded.groups.first();
            let found = found.ok_or_else(|| Error::omitted(&format!("group {group}")))?;
            coordinator.check_with(found.error_code, found.error_message)?;
            let subtopologies = found.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
            Ok(StreamsGroupDescription {
                id: found.group_id.to_owned(),
                state: found.group_state.to_owned(),
                epoch: found.group_epoch,
                assignment_epoch: found.assignment_epoch,
                topology_epoch: found.topology.as_ref().map(|topology| topology.epoch),
                subtopologies: subtopologies.map(subtopology).collect(),
                members: found.members.iter().map(member).collect(),
            })
        });
        described.await
    }
}

fn subtopology(s: &r::Subtopology<'_>) -> SubtopologyDescription {
    let names = |topics: &[r::TopicInfo<'_>]| topics.iter().map(|topic| topic.name.to_owned()).collect();
    SubtopologyDescription {
        id: s.subtopology_id.to_owned(),
        source_topics: s.source_topics.iter().map(|topic| (*topic).to_owned()).collect(),
        repartition_source_topics: names(&s.repartition_source_topics),
        changelog_topics: names(&s.state_changelog_topics),
    }
}

fn member(m: &r::Member<'_>) -> StreamsMemberDescription {
    StreamsMemberDescription {
        id: m.member_id.to_owned(),
        client_id: m.client_id.to_owned(),
        client_host: m.client_host.trim_start_matches('/').to_owned(),
        process_id: m.process_id.to_owned(),
        epoch: m.member_epoch,
        is_classic: m.is_classic,
        assignment: assignment(&m.assignment),
        target: assignment(&m.target_assignment),
        client_tags: m.client_tags.iter().map(|tag| (tag.key.to_owned(), tag.value.to_owned())).collect(),
    }
}

fn assignment(a: &r::Assignment<'_>) -> StreamsAssignment {
    let task = |t: &r::TaskIds<'_>| StreamsTasks {
        subtopology: t.subtopology_id.to_owned(),
        partitions: t.partitions.clone(),
    };
    let tasks = |tasks: &[r::TaskIds<'_>]| tasks.iter().map(task).collect();
    StreamsAssignment {
        active: tasks(&a.active_tasks),
        standby: tasks(&a.standby_tasks),
        warmup: tasks(&a.warmup_tasks),
    }
}
