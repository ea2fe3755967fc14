//! Stops a node that has created a cluster on an empty disk, although it belongs to an existing one.
//!
//! A node that lists only itself as controller cannot tell a lost disk from a first start. The other nodes of its
//! cluster keep contacting its controller address, which reveals the mistake within about a second.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::ensure;
use ottla_env::time::Instant;
use ottla_env::{fs, watch};
use ottla_metadata::config::BrokerConfig;

/// Later, the new cluster is probably in use, and a stray request must not stop it.
const STOP_WITHIN: Duration = Duration::from_secs(300);

/// This file keeps an automatic restart from serving the new cluster. Emptying the directory removes it.
fn marker(config: &BrokerConfig) -> PathBuf {
    Path::new(&config.metadata_log_dir).join("second-cluster-detected")
}

fn explanation(config: &BrokerConfig) -> String {
    format!(
        "this node created a new cluster on an empty disk, but nodes of an existing cluster expect their controller at \
         its address. Mount the original disk. If it is lost, empty the log directories, list all controllers in \
         controller.quorum.bootstrap.servers, and replace the disk as described in docs/operate/disks.md. To keep \
         the new cluster instead, delete {}",
        marker(config).display()
    )
}

/// Fails if an earlier process has found a second cluster.
pub(super) fn check(config: &BrokerConfig) -> anyhow::Result<()> {
    ensure!(!fs::try_exists(marker(config))?, explanation(config));
    Ok(())
}

/// Returns why the node must stop. `is_first_start` means that this process has formatted all directories.
pub(super) async fn detected(
    config: &BrokerConfig,
    is_first_start: bool,
    mut earlier_cluster: watch::Receiver<bool>,
) -> String {
    let began = Instant::now();
    if earlier_cluster.wait_for(|is_seen| *is_seen).await.is_ok() {
        if is_first_start && began.elapsed() < STOP_WITHIN {
            if let Err(error) = fs::write_atomically(marker(config), "") {
                tracing::error!(%error, "cannot prevent the next startup");
            }
            return explanation(config);
        }
        tracing::error!(
            event = "second_cluster",
            "a node of another cluster expects its controller at this address; check whether this node has lost its disk"
        );
    }
    std::future::pending().await
}
