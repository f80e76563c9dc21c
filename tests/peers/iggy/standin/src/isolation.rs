//! A node that has lost its peers, but not its clients. It does not learn of the election that follows.

use std::time::{Duration, Instant};

use tokio::task::spawn_local;

use crate::frame::{Failure, Outcome};
use crate::world::World;

/// After this time the other nodes take over its roles.
const ELECTION: Duration = Duration::from_secs(3);

#[derive(Clone, Copy)]
pub struct Isolation {
    pub since: Instant,
    /// The leader that the node keeps naming.
    pub leader: usize,
    pub deposed: bool,
}

async fn depose(world: &World, place: usize, since: Instant) {
    tokio::time::sleep(ELECTION).await;

    let mut cluster = world.cluster.borrow_mut();
    if let Some(isolation) = cluster.nodes[place].isolation.as_mut().filter(|one| one.since == since) {
        isolation.deposed = true;
        cluster.fail_over();
        world.changed.notify_waiters();
    }
}

pub fn set(world: &'static World, place: usize, on: bool) {
    let mut cluster = world.cluster.borrow_mut();
    if cluster.nodes[place].isolation.is_some() == on {
        return;
    }

    let since = Instant::now();
    cluster.nodes[place].isolation =
        on.then_some(Isolation { since, leader: cluster.leader, deposed: false });
    cluster.fail_over();
    if on {
        spawn_local(depose(world, place, since));
    }
}

/// Such a node gives neither records nor an error, from which a client could learn of the election.
pub fn is_deposed(world: &World, place: usize) -> bool {
    world.cluster.borrow().nodes[place].isolation.is_some_and(|one| one.deposed)
}

/// A request that needs a quorum waits for the peers. After an election it is neither executed nor answered.
pub async fn reach_peers(world: &World, place: usize) -> Outcome<()> {
    let isolation = || world.cluster.borrow().nodes[place].isolation;
    world.until(|| isolation().is_none_or(|one| one.deposed)).await;
    if isolation().is_none() {
        return Ok(());
    }

    world.until(|| isolation().is_none()).await;
    Err(Failure::Silence)
}
