//! A log that Apache Kafka has compacted under an earlier cleanup policy and then copied to another broker. Offsets are
//! missing only between its segments, and there is neither a cleaner checkpoint nor a manifest.

use std::path::PathBuf;

use ottla_env::fs;
use ottla_env::sim::{Host, seeds};
use ottla_protocol::record_batch::{self, set_base_offset, set_leader_epoch};

use crate::replica::Replica;
use crate::stories::{NOW, record};
use crate::{chance, many};

/// The base offsets of the segments. Each has two records.
const BASES: [i64; 5] = [0, 10, 20, 22, 40];
const END: i64 = 42;

fn offsets() -> Vec<i64> {
    BASES.iter().flat_map(|base| [*base, base + 1]).collect()
}

fn batch_at(offset: i64) -> Vec<u8> {
    let mut batch = record(NOW, 30);
    set_base_offset(&mut batch, offset);
    set_leader_epoch(&mut batch, 0);
    batch
}

/// Opens the files that Kafka leaves after a graceful shutdown, or after a crash with all records synced.
fn migrated() -> Replica {
    let replica = Replica::new("leader", false);
    let path = replica.log.path();
    replica.retry(|| replica.log.flush());
    replica.host.enter(|| replica.manager.stop(1)).expect("stopped");
    replica.restart_after(|host| {
        host.kill();
        host.enter(|| {
            let write = |path: PathBuf, bytes: &[u8]| fs::write_atomically(path, bytes).expect("written");
            for base in BASES {
                write(path.join(format!("{base:020}.log")), &[batch_at(base), batch_at(base + 1)].concat());
            }
            write(path.join("leader-epoch-checkpoint"), b"0\n1\n0 0\n");
            write("/data/recovery-point-offset-checkpoint".into(), format!("0\n1\norders 0 {END}\n").as_bytes());
            for own in [".ottla-inventory", ".ottla-registration"] {
                let _ = fs::remove_file(format!("/data/{own}"));
            }
            if chance(2) == 0 {
                fs::remove_file("/data/.kafka_cleanshutdown").expect("removed");
            }
        });
    })
}

fn assert_intact(replica: &Replica) {
    assert_eq!(Vec::from_iter(replica.committed().into_keys()), offsets());
    assert_eq!(replica.log.dir().damage_found(), 0);
}

fn assert_stays_intact(mut replica: Replica) -> Replica {
    for _ in 0..3 {
        assert_intact(&replica);
        replica = match chance(3) {
            0 => replica.restart(|| {}),
            1 => replica.restart_after(Host::kill),
            _ => replica.restart_after(Host::power_cut),
        };
    }
    assert_intact(&replica);
    replica
}

#[test]
fn its_gaps_are_no_loss_on_the_leader_or_a_follower() {
    many::all(&seeds(20), || {
        let (leader, follower) = (assert_stays_intact(migrated()), Replica::new("follower", false));
        while follower.log.log_end_offset() < END {
            let read = leader.retry(|| leader.log.read_verified(follower.log.log_end_offset(), 1, END, true));
            let batch = leader.retry(|| read.slice.as_ref().expect("a batch").read());
            assert_eq!(record_batch::batches(&batch).count(), 1);
            follower.retry(|| follower.log.append_as_follower(&batch));
        }
        follower.log.set_high_watermark(END);
        follower.retry(|| follower.log.flush());
        assert_stays_intact(follower);
    });
}

#[test]
fn a_segment_that_it_loses_later_is_detected() {
    many::all(&seeds(20), || {
        let replica = migrated();
        let files =
            [".log", ".index", ".timeindex"].map(|suffix| replica.log.path().join(format!("{:020}{suffix}", 20)));
        let replica = replica.restart(|| files.iter().for_each(|file| fs::remove_file(file).expect("removed")));
        assert_eq!(replica.committed().len(), offsets().len() - 2);
        assert_eq!(replica.log.damaged_offsets().pop(), Some(20..22));
    });
}

#[test]
fn indexes_still_reveal_a_loss_among_its_gaps() {
    many::all(&seeds(10), || {
        let replica = migrated();
        let (path, is_cut) = (replica.log.path(), chance(2) == 0);
        replica.host.enter(|| replica.manager.stop(1)).expect("stopped");
        let replica = replica.restart_after(|host| {
            host.kill();
            host.enter(|| {
                fs::remove_file(path.join(".ottla-manifest.deleted")).expect("removed");
                let _ = fs::remove_file("/data/cleaner-offset-checkpoint");
                let segment = path.join(format!("{:020}.log", 20));
                if is_cut { fs::write_atomically(segment, "") } else { fs::remove_file(segment) }.expect("lost");
            });
        });
        assert_eq!(replica.committed().len(), offsets().len() - 2);
        assert_eq!(replica.log.damaged_offsets().pop(), Some(20..22));
    });
}
