//! The state of an election that waits for a comparison with remote storage. Pure.

use ottla_metadata::image::{NO_LEADER, PartitionRegistration};

/// The deferred election of a replica, and what preceded it.
#[derive(Debug, Default)]
pub(super) struct Deferral {
    pub(super) registration: Option<Box<PartitionRegistration>>,
    before: Option<Candidate>,
}

/// A replica in the last registration in which it did not lead.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    leader_epoch: i32,
    /// The controller knew that it had all committed records. An ISR without a leader does not show that: without ELR,
    /// its last member remains even if it loses its disk.
    was_in_sync: bool,
    /// It was the leader of the previous epoch.
    led_last: bool,
}

impl Deferral {
    pub(super) fn update(&mut self, registration: &PartitionRegistration, me: i32, is_deferred: bool) {
        self.registration = is_deferred.then(|| Box::new(registration.clone()));
        let PartitionRegistration { leader, leader_epoch, isr, elr, last_known_elr, .. } = registration;
        if *leader != me {
            self.before = Some(Candidate {
                leader_epoch: *leader_epoch,
                was_in_sync: elr.contains(&me) || *leader != NO_LEADER && isr.contains(&me),
                led_last: *leader == NO_LEADER && (*last_known_elr == [me] || *isr == [me]),
            });
        }
    }

    /// Whether the elected replica has all offsets that were copied, given that its log shows no loss.
    pub(super) fn has_copied_offsets(&self, may_be_shorter: bool, reached_epoch: Option<i32>) -> bool {
        let Self { registration: Some(elected), before: Some(before) } = self else {
            return false;
        };
        let is_in_sync = before.was_in_sync && elected.leader_recovery_state == 0 && !may_be_shorter;
        // A leader syncs what it copies, and its predecessors have copied only records below the start of its epoch.
        let has_synced = before.led_last && reached_epoch == Some(before.leader_epoch - 1);
        elected.leader_epoch - 1 == before.leader_epoch && (is_in_sync || has_synced)
    }
}
