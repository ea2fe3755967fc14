//! Checks that AlterConfigs and IncrementalAlterConfigs share, before the controller decides. Kafka class:
//! `ConfigAdminManager`.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::config::broker_change::{check_in_effect, check_rows};
use ottla_metadata::config::client_metrics::patterns;
use ottla_metadata::config::effective::EffectiveConfig;
use ottla_metadata::config::policy::Policy;
use ottla_metadata::config::{Layers, extensions};
use ottla_metadata::image::ConfigResourceType;
use ottla_protocol::{ErrorCode, mirror};

use crate::context::RequestContext;
use crate::security::authorizer::{Operation, Resource};

/// Error of a resource that is not forwarded to the controller.
pub(super) type Refused = (ErrorCode, Cow<'static, str>);

type Values = BTreeMap<String, String>;

fn invalid(why: impl Into<Cow<'static, str>>) -> Refused {
    (ErrorCode::InvalidRequest, why.into())
}

/// Resources to forward to the controller, and refused resources with their errors.
pub(super) type Sorted<'r, R> = (Vec<R>, Vec<(&'r R, ErrorCode, Cow<'static, str>)>);

/// Checks each resource of a request. `id` returns its type and name; `check` receives whether the request has
/// duplicates of it.
pub(super) fn sort<R: Clone>(
    resources: &[R],
    id: impl Fn(&R) -> (i8, &str),
    check: impl Fn(&R, bool) -> Result<(), Refused>,
) -> Sorted<'_, R> {
    let twice = named_twice(resources.iter().map(&id));
    let (mut allowed, mut refused) = (Vec::new(), Vec::new());
    for resource in resources {
        match check(resource, twice.contains(&id(resource))) {
            Ok(()) => allowed.push(resource.clone()),
            Err((code, why)) => refused.push((resource, code, why)),
        }
    }
    (allowed, refused)
}

/// Resources, by type and name, that occur more than once.
fn named_twice<'r>(resources: impl Iterator<Item = (i8, &'r str)>) -> BTreeSet<(i8, &'r str)> {
    let mut seen = BTreeSet::new();
    resources.filter(|resource| !seen.insert(*resource)).collect()
}

/// Checks that the resource type is supported and the principal may alter the resource.
pub(super) fn check_resource(cx: &RequestContext, kind: i8, name: &str, is_twice: bool) -> Result<(), Refused> {
    if is_twice {
        return Err(invalid("Each resource must appear at most once."));
    }
    match ConfigResourceType::from_code(kind) {
        Some(ConfigResourceType::Topic) if !cx.authorized(Operation::AlterConfigs, Resource::Topic(name)) => {
            Err((ErrorCode::TopicAuthorizationFailed, "AlterConfigs on the topic is not allowed".into()))
        }
        Some(ConfigResourceType::Broker | ConfigResourceType::BrokerLogger)
            if !cx.authorized(Operation::AlterConfigs, Resource::Cluster) =>
        {
            Err((ErrorCode::ClusterAuthorizationFailed, "AlterConfigs on the cluster is not allowed".into()))
        }
        Some(ConfigResourceType::Group) if !cx.authorized(Operation::AlterConfigs, Resource::Group(name)) => {
            Err((ErrorCode::GroupAuthorizationFailed, "AlterConfigs on the group is not allowed".into()))
        }
        Some(ConfigResourceType::ClientMetrics) if !cx.authorized(Operation::AlterConfigs, Resource::Cluster) => {
            Err((ErrorCode::ClusterAuthorizationFailed, "AlterConfigs on the cluster is not allowed".into()))
        }
        Some(ConfigResourceType::Topic)
            if escapes_policy(cx, name) && !cx.authorized(Operation::AlterConfigs, Resource::Cluster) =>
        {
            let why = "Changing a mirror topic that a topic policy covers requires AlterConfigs on the cluster";
            Err((ErrorCode::ClusterAuthorizationFailed, why.into()))
        }
        Some(
            ConfigResourceType::Topic
            | ConfigResourceType::Broker
            | ConfigResourceType::BrokerLogger
            | ConfigResourceType::Group
            | ConfigResourceType::ClientMetrics,
        ) => Ok(()),
        None => Err(invalid(format!("Unknown resource type {kind}"))),
    }
}

/// Whether a policy would check a topic if it were not a mirror topic.
fn escapes_policy(cx: &RequestContext, topic: &str) -> bool {
    let configs = &cx.server.image().configs;
    configs.topic(topic).is_some_and(|own| own.get(mirror::OWNER).is_some_and(|owner| !owner.is_empty()))
        && configs.broker(None).is_some_and(|values| Policy::all(values).flatten().any(|policy| policy.covers(topic)))
}

/// Checks the permission to change a cluster link. A link creates the ACLs of its source, so it requires the permission
/// of CreateAcls in addition to AlterConfigs. So do delayed topics, which the broker writes with its own permissions.
pub(super) fn check_link<'r>(cx: &RequestContext, mut names: impl Iterator<Item = &'r str>) -> Result<(), Refused> {
    if names.any(extensions::starts_service) && !cx.authorized(Operation::Alter, Resource::Cluster) {
        let why = "changing ottla.delay.topics or a link requires Alter on the cluster";
        return Err((ErrorCode::ClusterAuthorizationFailed, why.into()));
    }
    Ok(())
}

/// Checks that a principal who changes the properties of a mirror topic may also manage links. A missing value
/// removes a property. Writing back the current value is not a change.
pub(super) fn check_mirror<'r>(
    cx: &RequestContext,
    topic: &str,
    mut configs: impl Iterator<Item = (&'r str, Option<&'r str>)>,
) -> Result<(), Refused> {
    let image = cx.server.image();
    let current = |name: &str| image.configs.topic(topic).and_then(|own| own.get(name)).map_or("", String::as_str);
    let is_changed = configs.any(|(name, new)| name.starts_with(mirror::PREFIX) && new.unwrap_or("") != current(name));
    if is_changed && !cx.authorized(Operation::AlterConfigs, Resource::Cluster) {
        let why = "Changing ottla.mirror.* properties requires AlterConfigs on the cluster";
        return Err((ErrorCode::ClusterAuthorizationFailed, why.into()));
    }
    Ok(())
}

/// Checks that keys are unique and have values. Each key comes with whether its value is missing.
pub(super) fn check_keys<'r>(keys: impl Iterator<Item = (&'r str, bool)>) -> Result<(), Refused> {
    let (mut seen, mut lacking) = (BTreeSet::new(), Vec::new());
    for (name, lacks_value) in keys {
        if !seen.insert(name) {
            return Err(invalid("Error due to duplicate config keys"));
        }
        if lacks_value {
            lacking.push(name);
        }
    }
    let why = || invalid(format!("Null value not supported for : {}", lacking.join(", ")));
    if lacking.is_empty() { Ok(()) } else { Err(why()) }
}

/// Checks the patterns that choose clients for a subscription of client metrics. The controller checks the rest.
pub(super) fn check_patterns<'r>(
    kind: i8,
    mut configs: impl Iterator<Item = (&'r str, Option<&'r str>)>,
) -> Result<(), Refused> {
    if kind != ConfigResourceType::ClientMetrics as i8 {
        return Ok(());
    }
    let Some((_, Some(text))) = configs.find(|(name, _)| *name == "match") else { return Ok(()) };
    for (_, pattern) in patterns(text).map_err(|cause| invalid(cause.to_string()))? {
        ottla_pattern::whole(pattern).map_err(|cause| invalid(format!("Illegal client matching pattern: {cause}")))?;
    }
    Ok(())
}

/// Checks a change of broker configurations against this broker. `new` computes the new values from the stored ones. A
/// forwarded change concerns another broker, which has checked it before.
pub(super) fn check_broker(
    cx: &RequestContext,
    name: &str,
    new: impl FnOnce(&Values) -> Result<Values, Refused>,
) -> Result<(), Refused> {
    if cx.connection.listener.is_controller {
        let Some(id) = name.parse().ok().filter(|_| !cx.connection.is_forwarded()) else { return Ok(()) };
        let old = cx.server.image().configs.broker(Some(id)).map(|values| (**values).clone()).unwrap_or_default();
        return check_only_uncordons(&old, &new(&old)?);
    }
    let config = &cx.server.config;
    let per_broker = !name.is_empty();
    if per_broker {
        let id: Result<i32, _> = name.parse();
        let id = id.map_err(|_| invalid(format!("Node id must be an integer, but it is: {name}")))?;
        if id != config.node_id {
            if uncordons_stopped_broker(cx, id, new) {
                return Ok(());
            }
            return Err(invalid(format!("Unexpected broker id, expected {}, but received {name}", config.node_id)));
        }
    }
    let image = cx.server.image();
    let old = image.configs.broker(per_broker.then_some(config.node_id)).map(|values| (**values).clone());
    let old = old.unwrap_or_default();
    let new = new(&old)?;
    let checked = check_rows(per_broker, &old, &new);
    let checked = checked.and_then(|()| check_in_effect(config, &image.configs, per_broker, &new));
    checked.map_err(|cause| invalid(cause.to_string()))?;
    let layers = Layers::of_broker(config, &image.configs).with_dynamic(per_broker, &new);
    cx.server.security.check_change(EffectiveConfig::new(config, &layers)).map_err(invalid)
}

/// Whether a change only deletes the cordon of a broker that does not run. A later broker with its ID would inherit the
/// cordon, and clients often cannot reach a controller.
fn uncordons_stopped_broker(
    cx: &RequestContext,
    id: i32,
    new: impl FnOnce(&Values) -> Result<Values, Refused>,
) -> bool {
    let image = cx.server.image();
    let mut values = image.configs.broker(Some(id)).map(|values| (**values).clone()).unwrap_or_default();
    let changed = new(&values);
    values.remove("cordoned.log.dirs");
    let is_stopped = image.cluster.broker(id).is_some_and(|broker| broker.fenced);
    is_stopped && changed.is_ok_and(|changed| changed == values)
}

/// A controller does not know the paths of a broker's log directories, so its clients cannot cordon any.
fn check_only_uncordons(old: &Values, new: &Values) -> Result<(), Refused> {
    fn cordoned(values: &Values) -> BTreeSet<&str> {
        let list = values.get("cordoned.log.dirs").map_or("", String::as_str);
        list.split(',').map(str::trim).filter(|path| !path.is_empty()).collect()
    }
    if cordoned(new).is_subset(&cordoned(old)) {
        return Ok(());
    }
    let why =
        "A controller can only remove entries from cordoned.log.dirs. To add one, send the request to the broker.";
    Err((ErrorCode::InvalidConfig, why.into()))
}
