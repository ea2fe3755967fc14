//! Rules between several properties. Each violation is a sentence with a remedy.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::config::broker_config::Identity;
use crate::config::dynamic::{names_log_dir, parse_overrides};
use crate::config::extensions::DELAY_TOPICS;
use crate::config::http_checks;
use crate::config::listeners::{
    Address, Listener, SecurityProtocol, invalid_character, parse_listeners, parse_protocol_map,
};
use crate::config::quorum;
use crate::config::reader::Reader;
use crate::config::roles::{self, Roles};

/// Reads all settings. Records problems in the reader, and returns `None` if a required value is missing.
pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Identity> {
    let roles = roles::read(reader);
    let node_id = read_node_id(reader);
    let controllers = upper(reader.list("controller.listener.names"));
    let protocols = read_protocol_map(reader, &controllers);
    let listeners = read_listeners(reader, roles, &protocols);
    let inter_broker_listener_name = read_inter_broker_listener(reader, &listeners);
    let log_dirs = read_log_dirs(reader);
    let quorum = quorum::read(reader, roles, node_id, &listeners);
    check_numbers(reader);
    http_checks::check(reader, &listeners);
    check_dynamic(reader, &log_dirs);
    check_sql_state(reader, &log_dirs);
    check_audit_log(reader, &log_dirs);
    if quorum.as_ref().is_some_and(|quorum| quorum::is_one_node(quorum, roles)) {
        warn_of_replication(reader);
    }

    check_authorizer(reader);
    check_delay_topics(reader);
    // A controller checks the topics' properties, but stores no segments.
    if roles.broker {
        check_remote_storage(reader);
    }
    let early_start_listeners = read_early_start_listeners(reader, &listeners, &controllers);
    Some(Identity {
        node_id: node_id?,
        roles,
        listeners,
        inter_broker_listener_name,
        controller_protocol: controllers.first().and_then(|name| protocols.get(name)).copied(),
        controller_listener_names: controllers,
        early_start_listeners,
        metadata_log_dir: reader.text("metadata.log.dir").or_else(|| log_dirs.first().cloned())?,
        log_dirs,
        quorum: quorum?,
    })
}

/// The cluster-wide value that `ottla delay` maintains would replace the list of a properties file.
fn check_delay_topics(reader: &mut Reader<'_>) {
    if !reader.list(DELAY_TOPICS).is_empty() {
        let at = reader.at(DELAY_TOPICS);
        reader.problem(format!("{at} can be set only for the whole cluster: remove it, and use `ottla delay create`"));
    }
}

fn check_remote_storage(reader: &mut Reader<'_>) {
    const CLASS: &str = "remote.log.storage.manager.class.name";
    if reader.boolean("remote.log.storage.system.enable") && reader.string(CLASS).trim().is_empty() {
        let at = reader.at("remote.log.storage.system.enable");
        reader.problem(format!("{at} requires `{CLASS}`, which specifies where remote segments are stored"));
    }
}

/// Apache Kafka refuses a log directory with directories that are no logs.
fn check_sql_state(reader: &mut Reader<'_>, log_dirs: &[String]) {
    const KEY: &str = "ottla.sql.state.dir";
    let state = reader.string(KEY);
    if let Some(dir) = log_dirs.iter().find(|dir| !dir.is_empty() && Path::new(&state).starts_with(dir)) {
        let at = reader.at(KEY);
        reader.problem(format!("{at} cannot be `{state}`: it is inside the log directory {dir}. Set {KEY}={dir}-sql"));
    }
}

/// The audit log can be in a log directory, but Apache Kafka does not start with an unknown subdirectory there.
fn check_audit_log(reader: &mut Reader<'_>, log_dirs: &[String]) {
    const KEY: &str = "ottla.audit.log.dir";
    let audit = reader.string(KEY);
    let is_inside = |dir: &&String| Path::new(&audit).parent().is_some_and(|parent| parent.starts_with(dir));
    if let Some(dir) = log_dirs.iter().filter(|dir| !dir.is_empty()).find(is_inside) {
        let at = reader.at(KEY);
        reader.problem(format!("{at} cannot be a subdirectory of the log directory {dir}. Set {KEY}={dir}-audit"));
    }
}

fn upper(names: Vec<String>) -> Vec<String> {
    names.into_iter().map(|name| name.to_ascii_uppercase()).collect()
}

/// The classes that Ottla has built in. Others cannot be loaded, and to ignore them would allow everybody everything.
fn check_authorizer(reader: &mut Reader<'_>) {
    const KEY: &str = "authorizer.class.name";
    const CLASS: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    if let Some(other) = reader.text(KEY).filter(|class| !class.is_empty() && class != CLASS) {
        let at = reader.at(KEY);
        reader.problem(format!("{at} cannot be `{other}`: Ottla cannot load a Java class; set {KEY}={CLASS}"));
    }
    if let Some(user) = reader.parts("super.users").into_iter().find(|user| !user.contains(':')) {
        let at = reader.at("super.users");
        reader.problem(format!("{at}: `{user}` is not a principal: use User:{user}"));
    }
}

fn read_early_start_listeners(reader: &mut Reader<'_>, listeners: &[Listener], controllers: &[String]) -> Vec<String> {
    const KEY: &str = "early.start.listeners";
    if !reader.is_set(KEY) {
        return controllers.to_vec();
    }
    let names = upper(reader.list(KEY));
    let is_known = |name: &String| controllers.contains(name) || listeners.iter().any(|l| l.name == *name);
    if let Some(stranger) = names.iter().find(|name| !is_known(name)) {
        let at = reader.at(KEY);
        reader.problem(format!("{at}: {stranger} is not in `listeners`: add it there, or remove it here"));
    }
    names
}

fn read_node_id(reader: &mut Reader<'_>) -> Option<i32> {
    let node = reader.maybe_number("node.id");
    let broker = reader.maybe_number("broker.id").filter(|id| *id >= 0);
    if let (Some(node), Some(broker)) = (node, broker)
        && node != broker
    {
        let at = reader.at("broker.id");
        reader.problem(format!("{at} is {broker} but `node.id` is {node}: remove `broker.id`"));
    }
    let id = node.or(broker).and_then(|id| i32::try_from(id).ok());
    if id.is_none() {
        reader.problem("`node.id` is missing: set node.id=1, or another number that is unique in the cluster".into());
    }
    id
}

fn read_protocol_map(reader: &mut Reader<'_>, controllers: &[String]) -> BTreeMap<String, SecurityProtocol> {
    const KEY: &str = "listener.security.protocol.map";
    let text = reader.text(KEY).unwrap_or_default();
    let mut map = parse_protocol_map(&text).unwrap_or_else(|why| {
        let at = reader.at(KEY);
        reader.problem(format!("{at}: {why}"));
        BTreeMap::new()
    });
    if !reader.is_set(KEY) {
        // As in Kafka, controller listeners are PLAINTEXT if no map is set.
        for name in controllers {
            map.entry(name.clone()).or_insert(SecurityProtocol::Plaintext);
        }
    }
    map
}

fn addresses(reader: &mut Reader<'_>, key: &'static str) -> Vec<(String, Address)> {
    let at = reader.at(key);
    let (items, mut seen) = (reader.list(key), BTreeSet::new());
    for item in items.iter().filter(|item| !seen.insert(*item)) {
        reader.warn("duplicate_listener", key, format!("{at}: {item} is listed twice; the duplicate is ignored"));
    }
    let addresses = parse_listeners(&items).unwrap_or_else(|why| {
        reader.problem(format!("{at}: {why}"));
        Vec::new()
    });
    let mut names = BTreeSet::new();
    // Kafka rejects these mistakes in both properties, but Ottla 0.1.0 ran with them in `advertised.listeners`.
    let mut report = |mistake: String, effect: String| match key {
        "advertised.listeners" => reader.warn("invalid_advertised_listener", key, format!("{at}: {mistake}; {effect}")),
        _ => reader.problem(format!("{at}: {mistake}")),
    };
    for (name, address) in &addresses {
        if !names.insert(name) {
            report(
                format!("{name} is listed twice; each listener must have a unique name"),
                format!("{address} replaces the earlier address"),
            );
        }
        if let Some(invalid) = invalid_character(&address.host) {
            report(
                format!("the host of {name} cannot contain {invalid:?}"),
                format!("clients may be unable to connect to {address}"),
            );
        }
    }
    addresses
}

fn read_listeners(
    reader: &mut Reader<'_>,
    roles: Roles,
    protocols: &BTreeMap<String, SecurityProtocol>,
) -> Vec<Listener> {
    let controllers = upper(reader.list("controller.listener.names"));
    let bound = addresses(reader, "listeners");
    let advertised: BTreeMap<String, Address> = addresses(reader, "advertised.listeners").into_iter().collect();
    // A listener without a protocol is probably that of the controller, whose name is missing.
    if !controllers.is_empty() {
        check_protocol_map(reader, protocols, &bound);
    }
    let at = reader.at("listeners");
    let mut listeners: Vec<Listener> = Vec::new();
    for (name, bind) in bound {
        if bind.port != 0 && listeners.iter().any(|l| l.bind.port == bind.port && l.bind.host == bind.host) {
            reader.problem(format!("{at}: {bind} is listed twice; each listener must have a unique port"));
        }
        // A listener without a protocol is already a problem. Assume PLAINTEXT, so that no other problem follows from
        // it.
        let protocol = protocols.get(&name).copied().unwrap_or(SecurityProtocol::Plaintext);
        let is_controller = controllers.contains(&name);
        let advertised = advertised.get(&name).unwrap_or(&bind).clone();
        listeners.push(Listener { name, protocol, bind, advertised, is_controller });
    }
    check_advertised(reader, &advertised, &listeners);
    check_controller_listeners(reader, roles, &controllers, &listeners);
    let for_clients = listeners.iter().find(|l| !l.is_controller);
    match for_clients {
        None if roles.broker => {
            reader.problem(format!("{at} has no listener for clients: add one, such as PLAINTEXT://localhost:9092"));
        }
        Some(Listener { name, .. }) if !roles.broker => reader.problem(format!(
            "{at}: {name} is not in `controller.listener.names`, and a node without the broker role does not serve clients: remove it"
        )),
        _ => {}
    }
    listeners
}

/// Every listener needs a security protocol. Setting the map replaces all defaults, that of the controller listeners
/// too.
fn check_protocol_map(
    reader: &mut Reader<'_>,
    protocols: &BTreeMap<String, SecurityProtocol>,
    listeners: &[(String, Address)],
) {
    const KEY: &str = "listener.security.protocol.map";
    let missing: Vec<&String> =
        listeners.iter().map(|(name, _)| name).filter(|n| !protocols.contains_key(*n)).collect();
    let plaintext =
        |names: &[&String]| names.iter().map(|name| format!("{name}:PLAINTEXT")).collect::<Vec<_>>().join(",");
    let names = missing.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
    if missing.is_empty() {
    } else if reader.is_set(KEY) {
        let at = reader.at(KEY);
        reader.problem(format!("{at} does not include listener {names}: add {} to it", plaintext(&missing)));
    } else {
        let all: Vec<&String> = listeners.iter().map(|(name, _)| name).collect();
        reader.problem(format!("`{KEY}` does not include listener {names}: set {KEY}={}", plaintext(&all)));
    }
}

fn check_advertised(reader: &mut Reader<'_>, advertised: &BTreeMap<String, Address>, listeners: &[Listener]) {
    let at = reader.at("advertised.listeners");
    for (name, address) in advertised {
        if !listeners.iter().any(|l| l.name == *name) {
            reader.problem(format!("{at}: {name} is not in `listeners`: add it there, or remove it here"));
        }
        // Without a host, the server advertises the name of this machine.
        if address.is_wildcard() && !address.host.is_empty() {
            reader.problem(format!("{at}: clients cannot connect to {address}: use this machine's host name"));
        }
    }
    for listener in listeners.iter().filter(|l| !advertised.contains_key(&l.name) && !l.bind.host.is_empty()) {
        if listener.bind.is_wildcard() && !listener.is_controller {
            let (name, address) = (&listener.name, &listener.bind);
            reader.problem(format!(
                "`advertised.listeners` must include {name}, because clients cannot connect to {address}: set \
                 advertised.listeners={name}://<host name>:{}",
                address.port
            ));
        }
    }
}

fn check_controller_listeners(reader: &mut Reader<'_>, roles: Roles, controllers: &[String], listeners: &[Listener]) {
    let at = reader.at("controller.listener.names");
    let Some(first) = controllers.first() else {
        let own = listeners.iter().find(|l| SecurityProtocol::from_name(&l.name).is_none());
        let write = match own {
            Some(Listener { name, .. }) => format!("set controller.listener.names={name}"),
            None => {
                "set controller.listener.names=CONTROLLER and add CONTROLLER://localhost:9093 to `listeners`".into()
            }
        };
        return reader.problem(format!("`controller.listener.names` is missing: {write}"));
    };
    if roles.controller && !listeners.iter().any(|l| l.name == *first) {
        reader.problem(format!("{at}: {first} is not in `listeners`: add {first}://localhost:9093 there"));
    }
    if !roles.controller
        && let Some(own) = listeners.iter().find(|l| l.is_controller)
    {
        let name = &own.name;
        reader.problem(format!(
            "{at}: {name} is in `listeners`, but only a node with the controller role can have this listener: remove it from `listeners`"
        ));
    }
}

fn read_inter_broker_listener(reader: &mut Reader<'_>, listeners: &[Listener]) -> String {
    const KEY: &str = "inter.broker.listener.name";
    const PROTOCOL: &str = "security.inter.broker.protocol";
    if reader.is_set(KEY) && reader.is_set(PROTOCOL) {
        let at = reader.at(PROTOCOL);
        reader.problem(format!("{at}: cannot be set together with `{KEY}`: remove it"));
    }
    // The default is the listener with the name of the protocol between brokers.
    let protocol = reader.text(PROTOCOL).unwrap_or_default();
    let name = reader.text(KEY).map_or(protocol, |name| name.to_ascii_uppercase());
    let clients: Vec<&str> = listeners.iter().filter(|l| !l.is_controller).map(|l| l.name.as_str()).collect();
    if !clients.contains(&name.as_str()) && !clients.is_empty() {
        let at = reader.at(KEY);
        let choice = clients.join(" or ");
        reader.problem(format!("{at}: {name} is not a broker listener: set {KEY}={choice}"));
    }
    name
}

fn read_log_dirs(reader: &mut Reader<'_>) -> Vec<String> {
    let key = if reader.is_set("log.dirs") { "log.dirs" } else { "log.dir" };
    let dirs = reader.list(key);
    let at = reader.at(key);
    if dirs.is_empty() || dirs.iter().any(String::is_empty) {
        reader.problem(format!("{at}: a directory is missing: set log.dirs=/var/lib/ottla, or another path"));
    }
    let distinct: BTreeSet<&String> = dirs.iter().collect();
    if distinct.len() < dirs.len() {
        reader.problem(format!("{at}: a directory is listed twice"));
    }
    dirs
}

/// Checks rules between numbers, at startup and for dynamic changes.
pub(crate) fn check_numbers(reader: &mut Reader<'_>) {
    if let Some(n) = reader.maybe_number("log.roll.ms").filter(|n| *n < 1) {
        let at = reader.at("log.roll.ms");
        reader.problem(format!("{at} cannot be {n}: it must be at least 1"));
    }
    for key in ["log.retention.ms", "log.retention.minutes", "log.retention.hours"] {
        if let Some(n) = reader.maybe_number(key).filter(|n| *n == 0 || *n < -1) {
            let at = reader.at(key);
            reader.problem(format!("{at} cannot be {n}: it must be -1 (unlimited) or at least 1"));
        }
    }
    let queued: i64 = reader.number("queued.max.request.bytes");
    let largest: i64 = reader.number("socket.request.max.bytes");
    if queued > 0 && queued < largest && !reader.settings.is_default("queued.max.request.bytes") {
        let at = reader.at("queued.max.request.bytes");
        reader.problem(format!("{at} cannot be {queued}: it must be at least `socket.request.max.bytes` ({largest})"));
    }
    check_cleaner(reader);
    let (min, max) = ("group.min.session.timeout.ms", "group.max.session.timeout.ms");
    if reader.number::<i64>(min) > reader.number::<i64>(max) {
        let at = reader.at(min);
        reader.problem(format!("{at} must not exceed `{max}`"));
    }
    let heartbeat: i64 = reader.number("broker.heartbeat.interval.ms");
    let session: i64 = reader.number("broker.session.timeout.ms");
    let failover = "ottla.failover.timeout.ms";
    if reader.maybe_number(failover).is_some_and(|ms| ms != -1 && !(1_000..=session).contains(&ms)) {
        let at = reader.at(failover);
        reader.problem(format!("{at} must be -1, or between 1000 and `broker.session.timeout.ms`, which is {session}"));
    }
    if heartbeat.saturating_mul(2) > session {
        let at = reader.at("broker.heartbeat.interval.ms");
        reader.warn("heartbeat_interval_too_long", "broker.heartbeat.interval.ms", format!(
            "{at} is {heartbeat}, more than half of `broker.session.timeout.ms` ({session}): one late heartbeat fences the broker"
        ));
    }
}

/// Checks rules of dynamic properties that are not numbers.
pub(crate) fn check_dynamic(reader: &mut Reader<'_>, log_dirs: &[String]) {
    const CORDONED: &str = "cordoned.log.dirs";
    let cordoned = reader.list(CORDONED);
    let at = reader.at(CORDONED);
    let is_all = cordoned.iter().any(|path| path == "*");
    let is_log_dir = |path: &str| log_dirs.iter().any(|dir| names_log_dir(path, dir));
    if is_all && cordoned.len() > 1 {
        reader.problem(format!("{at}: `*` means all log directories and must be the only entry"));
    } else if let Some(stranger) = cordoned.iter().find(|path| !is_all && !is_log_dir(path)) {
        reader.problem(format!("{at}: `{stranger}` is not in `log.dirs`: {}", log_dirs.join(", ")));
    }
    const OVERRIDES: &str = "max.connections.per.ip.overrides";
    let overrides = parse_overrides(&reader.text(OVERRIDES).unwrap_or_default());
    let per_address: i64 = reader.number("max.connections.per.ip");
    match overrides {
        Err(why) => {
            let at = reader.at(OVERRIDES);
            reader.problem(format!("{at}: {why}"));
        }
        Ok(overrides) if overrides.is_empty() && per_address == 0 => {
            let at = reader.at("max.connections.per.ip");
            reader.problem(format!("{at} can be 0 only if `{OVERRIDES}` lists the hosts that may connect"));
        }
        Ok(_) => {}
    }
}

/// Checks the memory of the cleaner threads.
fn check_cleaner(reader: &mut Reader<'_>) {
    const THREAD_BYTES_MIN: i64 = 1 << 20;
    let (threads, memory) = ("log.cleaner.threads", "log.cleaner.dedupe.buffer.size");
    let count: i64 = reader.number(threads);
    let bytes: i64 = reader.number(memory);
    if reader.boolean("log.cleaner.enable") && count == 0 {
        let at = reader.at(threads);
        reader.problem(format!("{at} cannot be 0: use at least 1, or set `log.cleaner.enable=false`"));
    } else if count > 0 && bytes / count <= THREAD_BYTES_MIN {
        let at = reader.at(memory);
        reader.problem(format!(
            "{at} cannot be {bytes}: it must be more than 1048576 per thread (`{threads}` is {count})"
        ));
    }
}

/// Warns about replication factors above one, which one node cannot satisfy.
fn warn_of_replication(reader: &mut Reader<'_>) {
    let one_node = [
        ("default.replication.factor", "creating a topic with the default replication factor would fail"),
        ("offsets.topic.replication.factor", "`__consumer_offsets` cannot be created, so groups are unavailable"),
    ];
    for (key, consequence) in one_node {
        let wanted: i64 = reader.number(key);
        if wanted > 1 {
            let at = reader.at(key);
            reader.warn(
                "replication_factor_too_high",
                key,
                format!("{at} is {wanted}, but the quorum has one node: unless more brokers join, {consequence}; for a single node, set {key}=1"),
            );
        }
    }
}
