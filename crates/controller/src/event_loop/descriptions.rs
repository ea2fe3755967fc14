//! The requests that every controller answers, active or not.

use ottla_env::time;
use ottla_metadata::controller_channel::ChannelError;
use ottla_protocol::message::Message;
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;
use ottla_protocol::messages::describe_quorum_request::DescribeQuorumRequest;
use ottla_protocol::reader::Reader;

use super::EventLoop;
use crate::describe_quorum::Clocks;
use crate::operations::malformed;
use crate::{describe_cluster, describe_quorum};

impl EventLoop {
    pub(super) fn describe_quorum(&self, version: i16, body: &[u8]) -> Result<Vec<u8>, ChannelError> {
        let request = DescribeQuorumRequest::decode(&mut Reader::new(body), version).map_err(|e| malformed(&e))?;
        let now = Clocks { monotonic_ms: time::monotonic_ms(), wall_ms: time::wall_clock_ms() };
        describe_quorum::describe(self.driver.core(), self.driver.contacts(), &request, version, now)
            .map_err(|e| malformed(&e))
    }

    pub(super) fn describe_cluster(&self, listener: &str, version: i16, body: &[u8]) -> Result<Vec<u8>, ChannelError> {
        let request = DescribeClusterRequest::decode(&mut Reader::new(body), version).map_err(|e| malformed(&e))?;
        let (image, leader_id) = (self.loader.current(), self.driver.core().leader_id());
        describe_cluster::describe(&image, &self.options.cluster_id, leader_id, listener, &request, version)
            .map_err(|e| malformed(&e))
    }
}
