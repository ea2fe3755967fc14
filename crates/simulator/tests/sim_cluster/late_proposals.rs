//! Messages between a partition leader, its followers and the controller that arrive late: the proposal of an ISR, its
//! answer, or a fetch. The leader or a follower fails meanwhile, so that an ISR with a replica that lacks records would
//! lose them.
//!
//! ```text
//!   leader ── proposes an ISR ── late ──> controller ── answers ── late ──> leader
//!      └ the next leader has no link to it, or restarts, or is elected already
//! ```

use super::*;

const POLLING: Polling = Polling::millis(10, 60_000);
/// A latency that removes no follower from the ISR, and ends no broker's session once the controller has seen slow
/// answers, even if it begins at once.
const LATENCY: Duration = Duration::from_millis(500);

/// A latency that ends no broker's session at any time.
const SLOW: Duration = Duration::from_millis(200);

/// Nodes by their roles.
#[derive(Debug, Clone, Copy)]
struct Roles {
    leader: usize,
    /// The follower that is elected next, if it is in sync.
    next: usize,
    other: usize,
}

#[test]
fn no_committed_record_is_lost_with_late_proposals() {
    simulate(1, run);
}

pub(crate) async fn run() {
    under_laws(Voters::Apart.with(SHORT_LAG), &[Feature::DirectClients], async |cluster| {
        let admin = &admin().await;
        for story in 0..7 {
            show_slow_answers(cluster).await;
            let leader = random::below(NODES as u64) as usize;
            let roles = Roles { leader, next: (leader + 1) % NODES, other: (leader + 2) % NODES };
            nodes::lead(admin, leader).await;
            note(&format!("story {story} with {roles:?}"));
            match story {
                0 => removal_is_late(cluster, roles).await,
                1 => answer_is_late(cluster, roles).await,
                2 => join_is_early(cluster, roles).await,
                3 => proposal_of_an_earlier_leader(cluster, roles).await,
                4 => follower_restarts(cluster, roles).await,
                5 => follower_has_other_records(cluster, roles, id_of(admin, NUMBERS).await).await,
                _ => one_of_two_leaderships_ends(cluster, admin, roles).await,
            }
            heal(cluster).await;
        }
    })
    .await;
}

/// Lets the controller wait longer for answers.
async fn show_slow_answers(cluster: &Cluster) {
    for node in 0..NODES {
        cluster.set_controller_links(node, late(SLOW), Link::default());
    }
    time::sleep(5 * SLOW).await;
    cluster.heal();
}

/// The leader removes a follower from the ISR, and the controller elects that follower before it knows.
async fn removal_is_late(cluster: &Cluster, roles: Roles) {
    cluster.separate(roles.leader, roles.next);
    pause(1000, 400).await;
    cluster.set_controller_links(roles.leader, CUT, Link::default());
    pause(1500, 500).await;
    check_isr(cluster, roles).await;
    pause(500, 1500).await;
}

/// The controller adds a follower to the ISR and elects it, before the leader knows.
async fn answer_is_late(cluster: &Cluster, roles: Roles) {
    leaves_isr(cluster, roles).await;
    cluster.set_controller_links(roles.leader, Link::default(), late(LATENCY));
    cluster.hosts[roles.leader].heal(&cluster.hosts[roles.next]);
    seen_by("the follower joins the ISR", roles.next, |known| known.isr.contains(&ALL[roles.next])).await;
    cluster.separate(roles.leader, roles.next);
    pause(200, 100).await;
    check_isr(cluster, roles).await;
    pause(0, 300).await;
    cluster.kill(roles.leader);
    pause(1000, 1000).await;
}

/// A new leader does not know yet which of its records are committed, and ends before a follower that joins has them.
async fn join_is_early(cluster: &Cluster, roles: Roles) {
    cluster.set_link(roles.leader, roles.other, late(LATENCY));
    cluster.set_link(roles.other, roles.next, late(2 * LATENCY));
    leaves_isr(cluster, roles).await;
    pause(0, 400).await;
    cluster.kill(roles.leader);
    // If the slow link has removed `other` from the ISR of a partition too, `next` is elected from its ELR.
    let joins = |known: &Leadership| known.leader != ALL[roles.leader] && known.isr.contains(&ALL[roles.next]);
    seen_by("the follower joins the ISR", roles.next, joins).await;
    // What is on its way to the follower does not arrive either.
    cluster.separate(roles.other, roles.next);
    cluster.kill(roles.other);
    pause(1000, 1000).await;
}

/// A leader that nobody hears removes all others from the ISR. The controller learns of it after the next leader was
/// elected.
async fn proposal_of_an_earlier_leader(cluster: &Cluster, roles: Roles) {
    cluster.isolate(roles.leader);
    cluster.set_controller_links(roles.leader, CUT, CUT);
    seen_by("another replica leads", roles.next, |known| known.leader != ALL[roles.leader]).await;
    pause(1000, 1500).await;
    cluster.set_controller_links(roles.leader, Link::default(), Link::default());
    pause(500, 1000).await;
}

/// A follower loses its power after it has caught up, and is registered again when the controller learns that it had
/// caught up.
async fn follower_restarts(cluster: &Cluster, roles: Roles) {
    leaves_isr(cluster, roles).await;
    // A link that becomes slow at once would end the leader's session.
    for step in 1..=6 {
        cluster.set_controller_links(roles.leader, late(step * LATENCY), Link::default());
        time::sleep(LATENCY).await;
    }
    cluster.hosts[roles.leader].heal(&cluster.hosts[roles.next]);
    pause(200, 400).await;
    cluster.cut_power(roles.next);
    cluster.set_link(roles.leader, roles.next, CUT);
    // A process that starts at once has to wait for the end of the former session, and registers after the proposal has
    // arrived.
    let is_fenced = async || {
        let active = nodes::known_brokers(roles.other + 1).await;
        !active.is_empty() && !active.contains(&ALL[roles.next])
    };
    POLLING.until("the controller fences the follower", is_fenced).await;
    cluster.run(roles.next);
    pause(3300, 1000).await;
    check_isr(cluster, roles).await;
    cluster.kill(roles.leader);
    pause(1000, 1000).await;
}

/// A follower has records of the former leader that the next one lacks. Its first fetch has a greater offset than new
/// records of that leader, which ends as soon as it has acknowledged some.
async fn follower_has_other_records(cluster: &Cluster, roles: Roles, topic: Uuid) {
    cluster.set_link(roles.leader, roles.next, CUT);
    pause(400, 300).await;
    // The next leader appends records before the follower's first fetch arrives, and the follower truncates late.
    cluster.set_link(roles.other, roles.next, late(LATENCY / 5));
    cluster.set_link(roles.next, roles.other, late(LATENCY / 2));
    cluster.kill(roles.leader);
    nodes::until_acknowledged(roles.leader, topic).await;
    cluster.kill(roles.next);
    pause(1000, 1000).await;
}

/// A produce request waits for one partition, while the other one gets a leader without its records.
async fn one_of_two_leaderships_ends(cluster: &Cluster, admin: &Admin, roles: Roles) {
    cluster.separate(roles.leader, roles.next);
    cluster.set_link(roles.leader, roles.other, CUT);
    pause(200, 300).await;
    nodes::elect(admin, PARTITIONS - 1, roles.other).await;
    cluster.set_link(roles.leader, roles.other, Link::default());
    pause(2000, 1000).await;
}

/// Cuts the follower off from its leader until it is not in sync.
async fn leaves_isr(cluster: &Cluster, roles: Roles) {
    cluster.separate(roles.leader, roles.next);
    seen_by("the follower leaves the ISR", roles.next, |known| !known.isr.contains(&ALL[roles.next])).await;
}

/// Checks that `next` is in the controller's ISR only if it has all records that the leader has committed.
///
/// Clients rarely notice a violation, because a new leader resigns if a follower has records that it lacks.
async fn check_isr(cluster: &Cluster, roles: Roles) {
    let leader = nodes::connect(roles.leader + 1).await.expect("the leader runs");
    let committed = nodes::list_offsets(&leader, (NUMBERS, PARTITIONS), -1, nodes::TIMEOUT).await;
    // A leader reports no offset before its high watermark is established, or after it was fenced.
    let Some(committed) = committed.filter(|ends| ends.len() == PARTITIONS as usize) else { return };
    let log_end = |partition: i32| {
        let log = files::batches(&cluster.hosts[roles.next], NUMBERS, partition);
        record_batch::batches(&log).map_while(Result::ok).last().map_or(0, |(header, _)| header.next_offset())
    };
    let is_safe = async || {
        let (_, partitions) = nodes::metadata(roles.other + 1, Some(NUMBERS)).await.expect("the broker runs");
        assert_eq!(partitions.len(), committed.len());
        let mut all = (0..).zip(&partitions).zip(&committed);
        all.all(|((partition, known), end)| !known.isr.contains(&ALL[roles.next]) || log_end(partition) >= *end)
    };
    // The leader can learn of a smaller ISR shortly before the other brokers do.
    Polling::millis(10, 50).until("each replica in the ISR has the committed records", is_safe).await;
}

/// Waits until a node knows this of every partition.
async fn seen_by(what: &str, node: usize, is_seen: impl Fn(&Leadership) -> bool) {
    POLLING.until(what, async || nodes::knows(node + 1, &is_seen).await).await;
}
