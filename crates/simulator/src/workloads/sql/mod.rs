//! The sql workload is not written yet.

use futures_util::future::LocalBoxFuture;

use super::Workload;
use crate::world::World;

struct Missing;

pub(super) async fn start(_world: &'static World) -> Box<dyn Workload> {
    Box::new(Missing)
}

impl Workload for Missing {
    fn verify(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {})
    }
}
