//! Deferred requests: their limits (core/shard, `DeferredPollConfig`), their wait, and their cancellation.

use std::time::Duration;

use iggy::prelude::IggyError;
use tokio::time::{Instant, sleep_until};

use crate::cluster::Key;
use crate::dispatch::Call;
use crate::frame::{Failure, Outcome};

pub const SESSION_MAX: usize = 64;
pub const READ_BYTES_MAX: u32 = 16 << 20;
const NODE_MAX: usize = 1024;
const WAIT_US_MAX: u64 = 30_000_000;

/// A waiting request finds changes that were made directly at the listener after at most this time.
const RECHECK: Duration = Duration::from_millis(250);

/// Holds one place of the session and one of the node.
pub struct Wait<'a> {
    call: &'a Call<'a>,
    keys: Vec<Key>,
    commits: u64,
    deadline: Instant,
    has_place: bool,
}

impl<'a> Wait<'a> {
    pub fn begin(call: &'a Call<'a>, keys: Vec<Key>, wait_us: u64) -> Self {
        let place = call.connection.place;
        call.connection.deferred.borrow_mut().insert(call.header.request);
        call.world.cluster.borrow_mut().nodes[place].deferred += 1;
        *call.session.deferred.borrow_mut().entry(place).or_default() += 1;

        let deadline = Instant::now() + Duration::from_micros(wait_us.min(WAIT_US_MAX));
        let has_place = call.session.deferred.borrow()[&place] <= SESSION_MAX
            && call.world.cluster.borrow().nodes[place].deferred <= NODE_MAX;
        let mut wait = Self { call, keys, commits: 0, deadline, has_place };
        wait.has_new_commits();
        wait
    }

    /// A request needs a place to wait, and also to read.
    pub fn check_place(&self) -> Result<(), IggyError> {
        if self.has_place { Ok(()) } else { Err(IggyError::DeferredPollCapacityExceeded) }
    }

    pub fn is_over(&self) -> bool {
        Instant::now() >= self.deadline
    }

    fn has_new_commits(&mut self) -> bool {
        let mut cluster = self.call.world.cluster.borrow_mut();
        let commits = self.keys.iter().map(|key| cluster.group(*key).commits).sum();
        std::mem::replace(&mut self.commits, commits) != commits
    }

    fn check_caller(&self) -> Outcome<()> {
        let connection = self.call.connection;
        if connection.out.is_closed() || !connection.deferred.borrow().contains(&self.call.header.request) {
            return Err(Failure::Silence);
        }
        if self.call.session.is_alive() { Ok(()) } else { Err(IggyError::StaleClient.into()) }
    }

    /// Returns when the request should look at its partitions again.
    pub async fn pause(&mut self) -> Outcome<()> {
        let until = self.deadline.min(Instant::now() + RECHECK);
        while !self.has_new_commits() {
            self.check_caller()?;
            tokio::select! {
                () = self.call.world.commits.appended.notified() => {}
                () = self.call.connection.cancelled.notified() => {}
                () = self.call.world.changed.notified() => break,
                () = sleep_until(until) => break,
            }
        }
        self.check_caller()
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        let Call { world, connection, session, header, .. } = self.call;
        connection.deferred.borrow_mut().remove(&header.request);
        world.cluster.borrow_mut().nodes[connection.place].deferred -= 1;
        *session.deferred.borrow_mut().entry(connection.place).or_default() -= 1;
    }
}

/// Neither the cancellation nor the cancelled request gets a reply (`cancel_deferred_request`).
pub fn cancel(call: &Call<'_>) -> Outcome {
    call.connection.deferred.borrow_mut().remove(&call.header.request);
    call.connection.cancelled.notify_waiters();
    Err(Failure::Silence)
}
