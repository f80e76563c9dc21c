//! The time that a commit takes. Tokio's timer rounds up to milliseconds, so a thread does the sleeping.

use std::cell::Cell;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::{Notify, oneshot};

pub struct Commits {
    /// While this is set, admitted writes to partitions stay uncommitted.
    pub held: Cell<bool>,
    /// The same for changes of metadata.
    pub changes_held: Cell<bool>,
    /// Each increase lets the writes commit that are held at that time.
    pub steps: Cell<u64>,
    /// Notified after messages were stored in any partition.
    pub appended: Notify,
    duration: Duration,
    timer: mpsc::Sender<(Instant, oneshot::Sender<()>)>,
}

impl Commits {
    pub fn new(duration: Duration) -> Self {
        // All commits take the same time, so the deadlines arrive in order.
        let (timer, deadlines) = mpsc::channel::<(Instant, oneshot::Sender<()>)>();
        thread::spawn(move || {
            for (deadline, done) in deadlines {
                thread::sleep(deadline.saturating_duration_since(Instant::now()));
                let _ = done.send(());
            }
        });
        Self {
            held: Cell::new(false),
            changes_held: Cell::new(false),
            steps: Cell::new(0),
            appended: Notify::new(),
            duration,
            timer,
        }
    }

    /// The listener's work counts as a part of the commit's time.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let (done, elapsed) = oneshot::channel();
        self.timer.send((Instant::now() + self.duration, done)).expect("the timer runs");

        let result = work.await;
        elapsed.await.expect("the timer runs");
        result
    }
}
