//! Generated declarations are applied in runs that end after any number of steps.

use ottla_admin::apply::{self, Change, Declared, QUOTAS, Risk, State, Topic, User};
use ottla_client::admin::acl::{AclBinding, AclFilter, Operation, PatternType, PermissionType, ResourceType};
use ottla_metadata::acl_ruling::{Action, Ruling};

use super::*;

const NAMES: [&str; 3] = ["a", "ab", "b"];

fn some<T>(all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    all.into_iter().filter(|_| random::below(3) > 0)
}

fn user(name: &str) -> User {
    let acl = |_| AclBinding {
        resource_type: ResourceType::Topic.code(),
        resource_name: pick(&["a", "ab", "b", "*"]).to_owned(),
        pattern_type: pick(PatternType::ALL_VALUES).code(),
        principal: format!("User:{name}"),
        host: "*".to_owned(),
        operation: pick(&[Operation::All, Operation::Read, Operation::Write]).code(),
        permission_type: pick(PermissionType::ALL_VALUES).code(),
    };
    let quotas = some(QUOTAS).map(|quota| (quota.to_owned(), pick(&[100.0, 200.0]))).collect();
    User { acls: some(0..6).map(acl).collect(), quotas, has_password: random::below(4) == 0 }
}

fn generated(before: &Declared) -> Declared {
    let topic = |name: &str| Topic {
        partitions: Some(
            before.topics.get(name).and_then(|(topic, _)| topic.partitions).unwrap_or(1) + pick(&[0, 0, 1]),
        ),
        replicas: Some(1),
        configs: some(["retention.ms", "segment.ms"])
            .map(|key| (key.to_owned(), pick(&[70_000, 90_000]).to_string()))
            .collect(),
    };
    Declared {
        topics: some(NAMES).map(|name| (name.to_owned(), (topic(name), String::new()))).collect(),
        users: some(NAMES).map(|name| (name.to_owned(), (user(name), String::new()))).collect(),
    }
}

async fn permitted(admin: &Admin) -> BTreeSet<String> {
    // Simulated time, in which the last change reaches every broker.
    sleep_ms(200).await;
    let (acls, mut all) = (admin.describe_acls(&AclFilter::ALL).await.unwrap(), BTreeSet::new());
    for (user, name) in NAMES.into_iter().flat_map(|user| NAMES.map(|name| (user, name))) {
        let principal = format!("User:{user}");
        for operation in [Operation::Read, Operation::Write, Operation::Describe] {
            let action = Action { principal: &principal, address: None, operation, kind: ResourceType::Topic, name };
            all.extend(
                matches!(Ruling::of(&acls, &action), Ruling::Allowed(_)).then(|| format!("{user} {operation} {name}")),
            );
        }
    }
    all
}

#[test]
fn an_interrupted_apply_resumes_and_permits_nothing_extra() {
    simulate(2, || async {
        let _cluster = Voters::Combined.start(&format!("{AUTHORIZER}super.users=User:ANONYMOUS\n"));
        let (admin, mut expected) = (admin().await, Declared::default());
        wait_for(async || active_brokers(&admin).await > 0).await;
        let passwords = BTreeMap::from(NAMES.map(|name| (name.to_owned(), "secret".into())));
        for _ in 0..8 {
            let (declared, initial, mut between) = (generated(&expected), permitted(&admin).await, BTreeSet::new());
            let whole = apply::prepare(&admin, &declared, &[], true).await.unwrap().steps;
            for step in &whole {
                let retention = |all: &Declared| {
                    all.topics[&step.name].0.configs.get("retention.ms").map_or(i64::MAX, |ms| ms.parse().unwrap())
                };
                let is_shorter =
                    matches!(step.change, Change::AlterTopic(_)) && retention(&declared) < retention(&expected);
                assert!(!is_shorter || step.risk == Some(Risk::RecordDeletion), "{step}");
            }
            let mut left = whole.as_slice();
            while !left.is_empty() {
                let (done, rest) = left.split_at(pick(&[1, 1, 2, 5]).min(left.len()));
                apply::execute(&admin, done, &passwords).await.unwrap();
                between.append(&mut permitted(&admin).await);
                let plan = apply::prepare(&admin, &declared, &[], true).await.unwrap();
                assert_eq!((plan.steps.as_slice(), plan.errors), (rest, Vec::new()));
                left = rest;
            }
            let last = permitted(&admin).await;
            assert!(between.is_subset(&(&initial | &last)), "{whole:#?}");
            assert!(initial.is_subset(&last) || whole.iter().any(|step| step.risk == Some(Risk::Revocation)));
            expected.topics.extend(declared.topics);
            expected.users.extend(declared.users);
            expected.users.retain(|_, (user, _)| *user != User::default());
            assert_eq!(State::read(&admin, None).await.unwrap().into_declared().0, expected);
        }
    });
}
