//! A seed repeats the run of a whole cluster, event by event.

use ottla_env::sim::Sim;

use super::*;

/// A broker repairs several partitions in one task, and all of those repairs wait for one name lookup.
async fn concurrent_repairs() {
    let (cluster, admin) = (started(Voters::Combined.with("")).await, admin().await);
    create_on(&admin, &[ALL; 8]).await;
    for partition in 0..8 {
        write_batches(partition, 2).await;
    }
    cluster.stop(0).await;
    let (damaged, intact) = (&cluster.hosts[0], &cluster.hosts[1]);
    let is_segment = |path: &String| path.starts_with(&format!("{DATA}/{TOPIC}-")) && path.ends_with(".log");
    files::list(damaged).into_keys().filter(is_segment).for_each(|path| Damage::Deleted.apply(damaged, &path, None));
    cluster.run(0);
    let is_repaired = |partition| files::batches(damaged, TOPIC, partition) == files::batches(intact, TOPIC, partition);
    until("all segments are repaired", async || (0..8).all(is_repaired)).await;
}

#[test]
fn a_run_with_concurrent_repairs_repeats() {
    let run = || {
        let sim = Sim::new(1);
        sim.run(Box::pin(concurrent_repairs()));
        (sim.trace().events, sim.trace().fingerprint)
    };
    assert_eq!(run(), run());
}
