//! Generated requests against topic policies, compared with a model, while the active controller changes.

use super::*;

const POLICIES: [(&str, &str); 5] = [
    ("ottla.policy.a.prefix", "a."),
    ("ottla.policy.a.rules", "replication.factor>=2, partitions<=3, local.retention.ms<=5000"),
    ("ottla.policy.a.partitions.total", "7"),
    ("ottla.policy.all.prefix", "*"),
    ("ottla.policy.all.rules", "retention.ms>=2000"),
];
const NAMES: [&str; 6] = ["a.0", "a.1", "a.2", "a.3", "ab", "_a.0"];
const RETENTIONS: [Option<i64>; 8] = [None, None, Some(-1), Some(1000), Some(2000), Some(5000), Some(5000), Some(5001)];
const CLUSTER: ConfigResource = ConfigResource::Broker(None);

#[derive(Debug, Clone, Copy)]
struct Topic {
    partitions: i32,
    /// Of the first partition.
    replicas: i32,
    retention: Option<i64>,
}

#[derive(Debug, Clone, Default)]
struct Model {
    topics: BTreeMap<&'static str, Topic>,
    default_retention: Option<i64>,
    has_policies: bool,
}

impl Model {
    fn retention(&self, topic: &Topic) -> i64 {
        topic.retention.or(self.default_retention).unwrap_or(604_800_000)
    }

    /// By how much each limit is exceeded.
    fn violations(&self) -> BTreeMap<(&'static str, &'static str), i64> {
        let (mut all, mut total) = (BTreeMap::new(), 0);
        for (name, topic) in &self.topics {
            let retention = Some(self.retention(topic)).filter(|ms| *ms >= 0).unwrap_or(i64::MAX);
            all.insert((*name, "retention.ms>="), 2000 - retention);
            if name.starts_with("a.") {
                total += i64::from(topic.partitions);
                all.insert((name, "retention.ms<="), retention - 5000);
                all.insert((name, "partitions<="), i64::from(topic.partitions - 3));
                all.insert((name, "replication.factor>="), i64::from(2 - topic.replicas));
            }
        }
        all.insert(("a.*", "partitions.total"), total - 7);
        all.retain(|_, excess| *excess > 0 && self.has_policies);
        all
    }

    /// Checks that a change was refused exactly if it worsens a violation, and adopts it otherwise.
    #[track_caller]
    fn expect<T>(&mut self, outcomes: &[&Result<T, Error>], change: impl FnOnce(&mut Self)) {
        let (mut next, before) = (self.clone(), self.violations());
        change(&mut next);
        let worsened =
            Vec::from_iter(next.violations().into_iter().filter(|(key, excess)| Some(excess) > before.get(key)));
        for outcome in outcomes {
            let Err(error) = outcome else {
                assert_eq!(worsened, [], "{self:?}");
                continue;
            };
            let names_rule = worsened.iter().any(|((_, rule), _)| error.to_string().contains(rule));
            assert!(names_rule && error.code() == Some(ErrorCode::PolicyViolation), "{error}: {self:?} to {next:?}");
        }
        if worsened.is_empty() {
            *self = next;
        }
    }

    fn topic(&mut self, name: &str) -> &mut Topic {
        self.topics.get_mut(name).unwrap()
    }

    /// Whether the cluster is healthy, and has exactly these topics.
    async fn is_real(&self, admin: &Admin) -> Result<bool, Error> {
        let (views, brokers) = (admin.list_topics().await?, admin.describe_cluster().await?.brokers);
        let mut is_equal = views.len() == self.topics.len() && brokers.iter().filter(|b| !b.is_fenced).count() == NODES;
        for (view, (name, topic)) in views.iter().zip(&self.topics) {
            let entries = admin.describe_configs(&ConfigResource::Topic((*name).to_owned())).await?;
            is_equal &=
                entries.iter().any(|e| e.name == "retention.ms" && e.value == Some(self.retention(topic).to_string()))
                    && (view.partitions.len() as i32, view.partitions[0].replicas.len() as i32)
                        == (topic.partitions, topic.replicas)
                    && view.partitions.iter().all(|partition| partition.isr.len() == partition.replicas.len());
        }
        Ok(is_equal)
    }
}

async fn create_missing(admin: &Admin, model: &mut Model) {
    let random =
        || Topic { partitions: pick(&[1, 2, 3, 4]), replicas: pick(&[1, 2, 2, 3]), retention: pick(&RETENTIONS) };
    let topics =
        Vec::from_iter(NAMES.into_iter().filter(|name| !model.topics.contains_key(name)).map(|name| (name, random())));
    let request = Vec::from_iter(topics.iter().map(|(name, topic)| {
        let mut new = NewTopic { name: (*name).to_owned(), ..NewTopic::default() };
        new.configs.extend(topic.retention.map(|ms| ("retention.ms".to_owned(), ms.to_string())));
        if pick(&[true, false]) {
            new.assignments = (0..topic.partitions).map(|number| (number, (1..=topic.replicas).collect())).collect();
        } else {
            (new.partitions, new.replication_factor) = (Some(topic.partitions), Some(topic.replicas as i16));
        }
        new
    }));
    let (dry, real) =
        (admin.create_topics(&request, true).await.unwrap(), admin.create_topics(&request, false).await.unwrap());
    for (name, topic) in topics {
        model.expect(&[&dry[name], &real[name]], |next| next.topics.extend([(name, topic)]));
    }
}

async fn request(admin: &Admin, model: &mut Model) {
    let (name, retention) = (pick(&NAMES), pick(&RETENTIONS));
    let alter = async |resource: ConfigResource, property: &str| {
        let value = retention.map_or(ConfigChange::Delete, |ms| ConfigChange::Set(ms.to_string()));
        let change = [(property.to_owned(), value)];
        [admin.alter_configs(&resource, &change, true).await, admin.alter_configs(&resource, &change, false).await]
    };
    match random::below(6) {
        _ if !model.topics.contains_key(name) => create_missing(admin, model).await,
        0 => {
            admin.delete_topics(&[name.to_owned()]).await.unwrap();
            model.topics.remove(name);
        }
        1 => model
            .expect(&alter(CLUSTER, "log.retention.ms").await.each_ref(), |next| next.default_retention = retention),
        2 => {
            let totals = model.topics.iter().map(|(name, topic)| ((*name).to_owned(), topic.partitions + 1)).collect();
            let dry = admin.create_or_validate_partitions(&totals, true).await.unwrap();
            for (name, real) in admin.create_partitions(&totals).await.unwrap() {
                model.expect(&[&dry[&name], &real], |next| next.topic(&name).partitions += 1);
            }
        }
        3 => {
            let replicas = pick(&[1, 2, 3]);
            let outcome = reassign(admin, name, 0, &ALL[..replicas as usize]).await;
            model.expect(&[&outcome], |next| next.topic(name).replicas = replicas);
        }
        _ => {
            let outcomes = alter(ConfigResource::Topic(name.to_owned()), "retention.ms").await;
            model.expect(&outcomes.each_ref(), |next| next.topic(name).retention = retention);
        }
    }
}

#[test]
fn a_policy_refuses_exactly_what_worsens_a_violation() {
    simulate(2, || async {
        let cluster = Voters::Combined.start("");
        let (admin, mut model) = (admin().await, Model::default());
        for round in 0..6 {
            wait_for(async || model.is_real(&admin).await.unwrap_or(false)).await;
            model.has_policies = round % 3 != 1;
            let changes = POLICIES.map(|(name, value)| (name, if model.has_policies { value } else { "" }));
            wait_for(async || alter(&admin, CLUSTER, &changes).await.is_ok()).await;
            let leader = index(quorum_leader(&admin).await.unwrap());
            cluster.restart(leader).await;
            for _ in 0..if model.has_policies { 40 } else { 5 } {
                wait_for(async || model.is_real(&admin).await.unwrap_or(false)).await;
                request(&admin, &mut model).await;
            }
            wait_for(async || model.is_real(&admin).await.unwrap_or(false)).await;
            let found = collect::cluster(&admin).await.unwrap().facts.policy_violations;
            for (topic, rule) in model.violations().into_keys() {
                let is_reported = found.iter().any(|(text, on)| text.contains(rule) && on.contains(topic));
                assert!(is_reported, "{topic} {rule}: {found:?}");
            }
        }
    });
}

#[test]
fn a_policy_does_not_block_the_recovery_from_a_lost_broker() {
    with_cluster("", async |cluster, admin| {
        wait_for(async || Model::default().is_real(admin).await.unwrap_or(false)).await;
        let rules = "replication.factor=3,min.insync.replicas>=3,unclean.leader.election.enable=false";
        alter(admin, CLUSTER, &[("ottla.policy.p.prefix", "*"), ("ottla.policy.p.rules", rules)]).await.unwrap();
        create(admin, &[1, 2, 3], "3").await;
        let lower = [("min.insync.replicas", "2")];
        assert!(alter_topic(admin, "t", &lower).await.is_err() && reassign(admin, "t", 0, &[1, 2]).await.is_err());
        cluster.stop(2).await;
        wait_for(async || alter_topic(admin, "t", &lower).await.is_ok()).await;
        assert!(alter_topic(admin, "t", &[("unclean.leader.election.enable", "true")]).await.is_err());
        wait_for(async || reassign(admin, "t", 0, &[1, 2]).await.is_ok()).await;
        wait_for(async || partition(admin).await == Some((1, 2))).await;
    });
}
