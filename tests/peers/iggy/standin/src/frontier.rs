//! How much metadata a late node has applied. The node catches up before it answers a read of metadata that
//! names a newer operation (core/server/src/dispatch, `await_metadata_read_frontier`). It refuses a request to
//! a partition instead, until the leader's next broadcast.

use std::time::{Duration, Instant, UNIX_EPOCH};

use iggy_binary_protocol::responses::streams::TopicHeader;

use crate::history;

/// The server's setting `commit_broadcast_interval`. Here it counts from the first refusal.
const BROADCAST: Duration = Duration::from_millis(500);

#[derive(Default)]
pub struct Frontier {
    /// The last applied operation, and the wall time of that state in microseconds. `None`: it is not late.
    applied: Option<(u64, u128)>,
    first_refusal: Option<Instant>,
}

impl Frontier {
    pub fn new(late: bool) -> Self {
        let wall_us = UNIX_EPOCH.elapsed().expect("a time after 1970").as_micros();
        Self { applied: late.then_some((history::newest(), wall_us)), first_refusal: None }
    }

    pub fn admits(&mut self, op: u64) -> bool {
        op <= self.op() || self.first_refusal.get_or_insert_with(Instant::now).elapsed() >= BROADCAST
    }

    pub fn reach(&mut self, op: u64) {
        if self.applied.is_some_and(|(applied, _)| applied < op) {
            *self = Self::new(true);
        }
    }

    pub fn op(&self) -> u64 {
        self.applied.map_or(history::newest(), |(applied, _)| applied)
    }

    pub fn has(&self, topic: &TopicHeader) -> bool {
        self.applied.is_none_or(|(_, wall_us)| u128::from(topic.created_at) <= wall_us)
    }
}
