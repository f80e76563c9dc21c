//! The number of the newest metadata operation. The listener's numbers never go back, so clients get our own.

use std::cell::Cell;
use std::time::Duration;

use iggy::prelude::IggyError;
use tokio::time::{Instant, sleep};

/// High enough for many returns to an older history.
const FIRST_OP: u64 = 1 << 40;

/// `read_frontier_budget`: six times the setting `commit_broadcast_interval`.
const READ_BUDGET: Duration = Duration::from_secs(3);
const RECHECK: Duration = Duration::from_millis(50);

thread_local! {
    static NEWEST: Cell<u64> = const { Cell::new(FIRST_OP) };
    static LISTENERS_NEWEST: Cell<u64> = const { Cell::new(0) };
}

pub fn newest() -> u64 {
    NEWEST.get()
}

/// Returns the new operation.
pub fn advance() -> u64 {
    NEWEST.update(|op| op + 1);
    newest()
}

/// A reply of the listener has named this operation.
pub fn follow(listeners_op: u64) {
    if listeners_op > LISTENERS_NEWEST.get() {
        LISTENERS_NEWEST.set(listeners_op);
        advance();
    }
}

pub fn rewind(ops: u64) {
    NEWEST.update(|op| op - ops);
}

/// A read of metadata and a binding wait for the operation that they name (core/server/src/dispatch/reads.rs,
/// `await_metadata_read_frontier`).
pub async fn reach(op: u64) -> Result<(), IggyError> {
    let deadline = Instant::now() + READ_BUDGET;
    while op > newest() {
        if Instant::now() >= deadline {
            return Err(IggyError::TransientNotAccepted);
        }
        sleep(RECHECK).await;
    }
    Ok(())
}
