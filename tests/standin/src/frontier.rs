//! How much metadata a late node has applied. The node catches up before it answers a request that names a
//! newer operation (core/server/src/dispatch, `await_metadata_read_frontier`).

use std::time::UNIX_EPOCH;

use iggy_binary_protocol::responses::streams::TopicHeader;

use crate::upstream::METADATA_OP;

/// The last applied operation, and the wall time of that state in microseconds. `None`: the node is not late.
#[derive(Default)]
pub struct Frontier(Option<(u64, u128)>);

impl Frontier {
    pub fn new(late: bool) -> Self {
        Self(late.then(|| (METADATA_OP.get(), UNIX_EPOCH.elapsed().expect("a time after 1970").as_micros())))
    }

    pub fn reach(&mut self, op: u64) {
        if self.0.is_some_and(|(applied, _)| applied < op) {
            *self = Self::new(true);
        }
    }

    pub fn op(&self) -> u64 {
        self.0.map_or(METADATA_OP.get(), |(applied, _)| applied)
    }

    pub fn has(&self, topic: &TopicHeader) -> bool {
        self.0.is_none_or(|(_, wall_us)| u128::from(topic.created_at) <= wall_us)
    }
}
