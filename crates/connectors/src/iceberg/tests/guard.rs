//! The worker restricts the local locations of tables.

use ottla_connect_api::connector::Guard;
use ottla_connect_api::{DataError, Work};

use super::*;
use crate::testing::guarded;

#[derive(Debug)]
struct NoFiles;

impl Guard for NoFiles {
    fn check<'a>(&'a self, _: &'a str, _: u16) -> Work<'a, Result<(), DataError>> {
        Box::pin(async { Ok(()) })
    }

    fn check_file(&self, _: &str) -> Result<(), DataError> {
        Err(DataError::new("not allowed"))
    }
}

#[test]
fn a_refused_location_is_not_written() {
    Runtime::new(1).unwrap().block_on(async {
        let root = tempfile::tempdir().unwrap();
        let mut task = task_with(root.path(), &[], &mut guarded(NoFiles));
        assert!(task.put(batch(numbers(0, 0..1))).await.unwrap_err().cause().message.contains("not allowed"));
        assert_eq!(fs::read_dir(root.path()).unwrap(), []);
    });
}
