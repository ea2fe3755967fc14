//! The state of an election that waits for a comparison with remote storage. Pure.

use ottla_metadata::image::{NO_LEADER, PartitionRegistration};

/// The deferred election of a replica, and what preceded it.
#[derive(Debug, Default)]
pub(super) struct Deferral {
    pub(super) registration: Option<Box<PartitionRegistration>>,
    before: Option<Candidate>,
    /// The leader epoch of the last registration, if this replica was its leader.
    elected_epoch: Option<i32>,
    /// The replica has led since the broker started, so its log is not an older copy.
    has_led: bool,
}

/// A replica in the leader epoch before its election.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    leader_epoch: i32,
    /// The controller knew that it had all committed records. An ISR without a leader does not show that: without ELR,
    /// its last member remains even if it loses its disk.
    was_in_sync: bool,
    /// The epoch of the last leader, if that was this replica.
    led_epoch: Option<i32>,
}

impl Deferral {
    pub(super) fn update(&mut self, registration: &PartitionRegistration, me: i32, is_deferred: bool) {
        self.registration = is_deferred.then(|| Box::new(registration.clone()));
        let PartitionRegistration { leader, leader_epoch, isr, elr, last_known_elr, .. } = registration;
        let previous = std::mem::replace(&mut self.elected_epoch, (*leader == me).then_some(*leader_epoch));
        self.has_led |= *leader == me && !is_deferred;
        // One metadata update can both fence and elect the only replica.
        let is_reelected =
            |epoch: i32| leader_epoch - epoch == 1 || leader_epoch - epoch == 2 && registration.replicas == [me];
        if *leader != me {
            let led_last = *leader == NO_LEADER && (*last_known_elr == [me] || *isr == [me]);
            self.before = Some(Candidate {
                leader_epoch: *leader_epoch,
                was_in_sync: elr.contains(&me) || *leader != NO_LEADER && isr.contains(&me),
                led_epoch: led_last.then_some(leader_epoch - 1),
            });
        } else if previous.is_some_and(is_reelected) {
            self.before = Some(Candidate { leader_epoch: leader_epoch - 1, was_in_sync: false, led_epoch: previous });
        }
    }

    /// Whether this replica was the last leader, and has restarted since. No local file shows whether its log is now an
    /// older copy from the same leader epoch.
    pub(super) fn is_restarted_leader(&self) -> bool {
        !self.has_led && self.before.is_some_and(|before| before.led_epoch.is_some())
    }

    /// Whether the elected replica has all copied offsets, given that its log shows no loss of synced records.
    pub(super) fn has_copied_offsets(&self, may_be_shorter: bool, reached_epoch: Option<i32>) -> bool {
        let Self { registration: Some(elected), before: Some(before), .. } = self else {
            return false;
        };
        // A log without any epoch may be new in place of one in a directory that the broker no longer has.
        let may_be_new = self.is_restarted_leader() && reached_epoch.is_none();
        // A broker that has lost records leaves the ELR. Its elections then stay unclean until it has led.
        let is_in_sync = before.was_in_sync && elected.leader_recovery_state == 0 && !may_be_shorter && !may_be_new;
        // A leader syncs what it copies, and its predecessors have copied only records below the start of its epoch.
        let has_synced = before.led_epoch.is_some() && reached_epoch == before.led_epoch;
        elected.leader_epoch - 1 == before.leader_epoch && (is_in_sync || has_synced)
    }
}
