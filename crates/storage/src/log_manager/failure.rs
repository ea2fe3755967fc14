//! Drops the logs of a failed log directory. Kafka: `LogManager.handleLogDirFailure`.

use std::sync::Arc;

use super::LogManager;
use crate::log::Log;
use crate::log_dir::LogDir;

impl LogManager {
    /// Drops all logs of an offline directory and returns its current logs, which the caller must stop serving.
    pub fn handle_log_dir_failure(&self, dir: &Arc<LogDir>) -> Vec<Arc<Log>> {
        let _one_at_a_time = self.changing.lock();
        let (copies, gone): (Vec<_>, Vec<_>) = self.logs_in(dir).into_iter().partition(|log| log.is_future());
        for log in &gone {
            self.forget(log.topic(), log.partition());
        }
        // A partition that was moving to the failed directory keeps its current log.
        for copy in &copies {
            self.forget_future(copy.topic(), copy.partition());
        }
        for log in gone.iter().chain(&copies).filter(|log| self.get(log.topic(), log.partition()).is_none()) {
            self.offline_logs.lock().insert((log.topic_id(), log.partition()), Arc::clone(dir));
        }
        gone
    }
}
