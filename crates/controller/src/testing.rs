//! A cluster for tests of deciders: an image, sessions and a clock, to which decisions are applied at once.

use std::sync::Arc;

use ottla_metadata::records::{
    BrokerEndpoint, BrokerFeature, FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord,
};
use ottla_metadata::{MetadataDelta, MetadataImage};
use ottla_protocol::ids::Uuid;
use ottla_protocol::message::Message;
use ottla_protocol::reader::Reader;

use crate::broker_partitions::BrokerPartitions;
use crate::decision::{Decision, View};
use crate::features;
use crate::mutation_quota::{Client, MutationQuotas};
use crate::options::ControllerOptions;
use crate::raft::{ElectionState, Event, LogView, RaftCore, RaftOptions, ReplicaKey, Voter, VoterHistory, VoterSet};
use crate::sessions::Sessions;
use crate::token_hmacs::TokenHmacs;
use crate::topic_names::TopicNames;
use crate::unreplicated::UnreplicatedPartitions;

pub(crate) struct Cluster {
    pub(crate) image: Arc<MetadataImage>,
    pub(crate) names: TopicNames,
    pub(crate) broker_partitions: BrokerPartitions,
    pub(crate) unreplicated: UnreplicatedPartitions,
    pub(crate) token_hmacs: TokenHmacs,
    pub(crate) sessions: Sessions,
    pub(crate) options: ControllerOptions,
    /// A quorum whose only voter is this controller, and which it leads.
    pub(crate) quorum: RaftCore,
    /// The principal of the next requests.
    pub(crate) requester: String,
    /// Time by both clocks.
    pub(crate) now_ms: i64,
    pub(crate) mutation_quotas: MutationQuotas,
    /// The client of the next requests.
    pub(crate) client: Option<Client>,
    next_random: std::cell::Cell<u64>,
}

impl Cluster {
    /// A cluster of Kafka 4.4's levels with brokers 1 to `brokers`, all active.
    pub(crate) fn new(brokers: i32) -> Self {
        let options = ControllerOptions::new(0, "cluster");
        let mut cluster = Self {
            image: Arc::default(),
            names: TopicNames::default(),
            broker_partitions: BrokerPartitions::default(),
            unreplicated: UnreplicatedPartitions::default(),
            token_hmacs: TokenHmacs::default(),
            sessions: Sessions::new(9000),
            options,
            quorum: leader(),
            requester: "User:ANONYMOUS".to_owned(),
            now_ms: 0,
            mutation_quotas: MutationQuotas::new(10_000),
            client: None,
            next_random: std::cell::Cell::new(0),
        };
        let levels = features::levels(features::METADATA_VERSION_MAX, &Default::default()).expect("levels");
        let levels = levels.into_iter().filter(|(name, _)| name != features::KRAFT_VERSION);
        let levels = levels.map(|(name, feature_level)| FeatureLevelRecord { name, feature_level }.into());
        cluster.apply(&levels.collect::<Vec<_>>());
        let brokers: Vec<_> = (1..=brokers).map(|id| registered(id).into()).collect();
        cluster.apply(&brokers);
        cluster.sessions.restart(&cluster.image, |_| true, 0);
        cluster
    }

    pub(crate) fn view<'a>(&'a self, random: &'a dyn Fn() -> [u8; 16]) -> View<'a> {
        View {
            image: &self.image,
            names: &self.names,
            broker_partitions: &self.broker_partitions,
            unreplicated: &self.unreplicated,
            token_hmacs: &self.token_hmacs,
            sessions: &self.sessions,
            options: &self.options,
            quorum: &self.quorum,
            next_offset: self.image.offset + 1,
            requester: &self.requester,
            now_ms: self.now_ms,
            wall_ms: self.now_ms,
            mutations: self.mutation_quotas.of_request(self.client.as_ref(), self.now_ms),
            random,
        }
    }

    /// Decides with `decider`, and lets what was decided take effect.
    pub(crate) fn decide<T>(
        &mut self,
        decider: impl FnOnce(&View<'_>) -> T,
        records: impl FnOnce(&T) -> Vec<MetadataRecord>,
    ) -> T {
        let next = &self.next_random;
        let random = || {
            next.set(next.get() + 1);
            let mut bytes = [next.get() as u8; 16];
            if next.get() > u64::from(u8::MAX) {
                bytes[8..].copy_from_slice(&next.get().to_be_bytes());
            }
            bytes
        };
        let decided = decider(&self.view(&random));
        let records = records(&decided);
        records.iter().for_each(assert_kafka_replays);
        self.apply(&records);
        decided
    }

    /// Runs a decider of the wire; returns its response's body and its records.
    pub(crate) fn run<E: std::fmt::Debug>(
        &mut self,
        decider: impl FnOnce(&View<'_>) -> Result<Decision, E>,
    ) -> (Vec<u8>, Vec<MetadataRecord>) {
        let decision = self.decide(|v| decider(v).expect("decides"), |d| d.records.clone());
        (decision.body, decision.records)
    }

    pub(crate) fn apply(&mut self, records: &[MetadataRecord]) {
        let mut delta = MetadataDelta::new(Arc::clone(&self.image));
        records.iter().for_each(|r| delta.replay(r).expect("what is decided fits the state"));
        self.names.replay(&self.image, records);
        self.broker_partitions.replay(&self.image, delta.next(), records);
        self.unreplicated.replay(records);
        self.token_hmacs.replay(records);
        self.image = Arc::new(delta.apply(self.image.offset + records.len() as i64, 1));
        self.mutation_quotas.update(&self.image.client_quotas);
    }
}

/// Asserts what Apache Kafka's replay needs of a decided record, and ours does not.
fn assert_kafka_replays(record: &MetadataRecord) {
    if let MetadataRecord::PartitionChange(change) = record {
        assert!(change.replicas.is_none() || change.directories.is_some(), "replicas without directories: {change:?}");
    }
}

/// The core of controller 0, the only voter of a static quorum.
fn leader() -> RaftCore {
    let key = ReplicaKey { id: 0, directory_id: Some([200; 16]) };
    let voter = Voter { key: ReplicaKey::of_id(0), endpoints: vec![], min_kraft_version: 0, max_kraft_version: 1 };
    let voters = VoterHistory::new(VoterSet::new([voter]));
    let log = LogView::new(0, 0, vec![], None);
    let mut core = RaftCore::new(RaftOptions::new("cluster", 1), key, ElectionState::default(), log, voters);
    core.step(Event::Start, 0);
    core
}

/// The registration of a broker that is already unfenced. Its epoch is 100 and its id.
pub(crate) fn registered(id: i32) -> RegisterBrokerRecord {
    RegisterBrokerRecord {
        broker_id: id,
        incarnation_id: Uuid([id as u8; 16]),
        broker_epoch: i64::from(100 + id),
        end_points: vec![BrokerEndpoint {
            name: "PLAINTEXT".into(),
            host: "h".into(),
            port: 9092,
            security_protocol: 0,
        }],
        features: features::registered()
            .map(|(name, min, max)| BrokerFeature {
                name: name.into(),
                min_supported_version: min,
                max_supported_version: max,
            })
            .collect(),
        fenced: false,
        log_dirs: vec![Uuid([id as u8 + 50; 16])],
        ..Default::default()
    }
}

pub(crate) fn decode<'a, M: Message<'a>>(body: &'a [u8], version: i16) -> M {
    M::decode(&mut Reader::new(body), version).expect("a response decodes")
}
