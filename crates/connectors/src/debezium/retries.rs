//! [`Retries`]: when the capture of changes begins again after a failure.

use ottla_connect_api::DataError;
use ottla_env::time;

use super::settings::Common;
use super::task::Output;

/// The attempts that have failed in a row.
#[derive(Debug, Default)]
pub(crate) struct Retries(u32);

impl Retries {
    /// Waits before the next attempt. Returns false if the worker wants no more records.
    ///
    /// # Errors
    /// If the error is not retriable, or if too many attempts have failed since one got on.
    pub(crate) async fn wait(
        &mut self,
        error: DataError,
        got_on: bool,
        common: &Common,
        output: &Output,
    ) -> Result<bool, DataError> {
        if error.is_invalid_record() {
            // The log keeps the value, so a restart would fail in the same way.
            output.need_user();
            return Err(DataError::needs_operator(error.message));
        }
        self.0 = if got_on { 1 } else { self.0 + 1 };
        if !error.is_retriable() || common.max_retries.is_some_and(|most| self.0 > most) {
            return Err(error);
        }
        output.health.blocked(&error);
        tracing::warn!(%error, retries = self.0, "change capture will restart after a delay");
        tokio::select! {
            () = output.closed() => Ok(false),
            () = time::sleep(common.retry_wait) => Ok(true),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Config;
    use ottla_connect_api::connector::{SourceKey, SourceTask as _};
    use ottla_env::task::Runtime;

    use super::super::task::CaptureTask;
    use super::*;

    #[test]
    fn attempts_that_fail_in_a_row_are_counted() {
        let config = Config::from([
            ("topic.prefix", "shop"),
            ("errors.max.retries", "2"),
            ("retriable.restart.connector.wait.ms", "1"),
        ]);
        let common = Common::new(&config, "mysql").unwrap();
        Runtime::new(1).unwrap().block_on(async {
            let mut task = CaptureTask::new(SourceKey::new(), 1, |output| {
                Box::pin(async move {
                    let mut retries = Retries::default();
                    for got_on in [false, false, true, false] {
                        let cause = DataError::retriable("too early");
                        assert!(retries.wait(cause, got_on, &common, &output).await?);
                    }
                    retries.wait(DataError::retriable("the third in a row"), false, &common, &output).await.map(drop)
                })
            });
            assert_eq!(task.poll().await.unwrap_err().message, "the third in a row");
        });
    }
}
