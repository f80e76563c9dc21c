//! The reads of a fetch: the budget of a session (core/server/src/session_manager.rs, `reserve_fetch_read`),
//! and their deadline (dispatch/fetch.rs, `read_allotted`).
//!
//! Only a held read takes time, so only held reads use up the budget or miss the deadline.

use std::cell::Cell;
use std::time::Duration;

use iggy::prelude::IggyError;
use iggy_binary_protocol::requests::messages::FETCH_REPLY_MARGIN_US;
use tokio::time::{Instant, timeout_at};

use crate::cluster::Key;
use crate::dispatch::Call;
use crate::waits::SESSION_MAX;

const SESSION_BYTES_MAX: u64 = 64 << 20;

#[derive(Default)]
pub struct Reads {
    pub held: Cell<bool>,
    /// The sum of the times that control commands have added to the age of held reads.
    pub aged: Cell<Duration>,
    pub running: Cell<usize>,
    /// While this is set, a fetch that has read its partitions is not answered.
    pub replies_held: Cell<bool>,
    pub replies_waiting: Cell<usize>,
}

/// The running reads of one session at one node.
#[derive(Default)]
pub struct Budget {
    reads: usize,
    bytes: u64,
}

/// Holds the budget for one read.
pub struct Reservation<'a> {
    call: &'a Call<'a>,
    bytes: u64,
}

/// The deadline for the reads of a fetch that arrives now.
pub fn deadline(request_timeout_us: u64) -> Instant {
    Instant::now() + Duration::from_micros(request_timeout_us.saturating_sub(2 * FETCH_REPLY_MARGIN_US))
}

impl<'a> Reservation<'a> {
    /// `bytes`: the limit of the read. `None`: the session has no room for it.
    pub fn new(call: &'a Call<'a>, bytes: u64) -> Option<Self> {
        let mut budgets = call.session.budgets.borrow_mut();
        let budget = budgets.entry(call.connection.place).or_default();
        if budget.reads >= SESSION_MAX || budget.bytes + bytes > SESSION_BYTES_MAX {
            return None;
        }

        budget.reads += 1;
        budget.bytes += bytes;
        call.world.reads.running.update(|running| running + 1);
        Some(Self { call, bytes })
    }

    /// Waits while reads are held or the partition is stalled, at most until the deadline.
    pub async fn finish(self, key: Key, deadline: Instant) -> Result<(), IggyError> {
        let world = self.call.world;
        let aged_before = world.reads.aged.get();

        while world.reads.held.get() || self.call.is_stalled(key) {
            let _ = timeout_at(deadline, world.changed.notified()).await;
            if Instant::now() + (world.reads.aged.get() - aged_before) >= deadline {
                return Err(IggyError::ShardCommunicationError);
            }
        }
        Ok(())
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let mut budgets = self.call.session.budgets.borrow_mut();
        let budget = budgets.entry(self.call.connection.place).or_default();
        budget.reads -= 1;
        budget.bytes -= self.bytes;
        self.call.world.reads.running.update(|running| running - 1);
    }
}
