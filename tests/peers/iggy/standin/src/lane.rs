//! A session has at most one uncommitted write in each consensus group, and a repeated write gets its first
//! reply. Sources: core/partitions, `admit_request`; core/consensus, `request_preflight` and
//! `check_partition_request`.

use std::collections::{BTreeSet, VecDeque};

use iggy::prelude::IggyError;
use iggy_binary_protocol::{Operation, RequestHeader};

use crate::cluster::Key;
use crate::dispatch::Call;
use crate::frame::{Outcome, Reply};
use crate::world::World;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Plane {
    Metadata,
    Partition(Key),
}

impl Plane {
    /// A number that is this far below the highest committed one is too old (`COMMITTED_WINDOW_BITS`).
    fn window(self) -> u64 {
        if self == Self::Metadata { 1 } else { 128 }
    }

    fn replies_kept(self) -> usize {
        if self == Self::Metadata { 5 } else { 1 }
    }
}

#[derive(Default)]
pub struct Lane {
    uncommitted: Option<(u64, Operation)>,
    /// The numbers inside the window.
    committed: BTreeSet<u64>,
    /// Those with the highest numbers, the highest first.
    replies: VecDeque<(Operation, Reply)>,
}

impl Lane {
    /// `None`: the write is new, and occupies the lane until `finish`.
    fn admit(&mut self, plane: Plane, header: &RequestHeader) -> Result<Option<Reply>, IggyError> {
        let number = header.request;
        match self.uncommitted {
            Some(same) if same == (number, header.operation) => return Err(IggyError::TransientNotCommitted),
            Some((other, _)) if other != number => return Err(IggyError::TransientNotAccepted),
            Some(_) => return Err(IggyError::InvalidCommand),
            None => {}
        }

        match self.replies.iter().find(|(_, reply)| reply.header.request == number) {
            Some((operation, reply)) if *operation == header.operation => return Ok(Some(reply.clone())),
            Some(_) => return Err(IggyError::InvalidCommand),
            None => {}
        }
        if self.committed.contains(&number) || self.is_too_old(plane, number) {
            return Err(IggyError::RequestTooOld);
        }

        self.uncommitted = Some((number, header.operation));
        Ok(None)
    }

    fn is_too_old(&self, plane: Plane, number: u64) -> bool {
        self.committed.last().is_some_and(|highest| highest.saturating_sub(number) >= plane.window())
    }

    fn finish(&mut self, plane: Plane, outcome: &Outcome) {
        let (number, operation) = self.uncommitted.take().expect("an admitted write");
        let Ok(reply) = outcome else { return };

        if self.committed.last().is_none_or(|highest| number > *highest) {
            self.replies.push_front((operation, reply.clone()));
        }
        self.replies.truncate(plane.replies_kept());
        self.committed.insert(number);
        while self.committed.first().is_some_and(|first| self.is_too_old(plane, *first)) {
            self.committed.pop_first();
        }
    }
}

/// Runs `write` as a commit, unless the lane refuses the request or has its reply.
pub async fn commit(call: &Call<'_>, plane: Plane, write: impl Future<Output = Outcome>) -> Outcome {
    commit_admitted(call, plane, || Ok(write)).await
}

/// The same for a write that `admit` can refuse at once, after the lane has found it new.
pub async fn commit_admitted<Write: Future<Output = Outcome>>(
    call: &Call<'_>,
    plane: Plane,
    admit: impl FnOnce() -> Result<Write, IggyError>,
) -> Outcome {
    let world = call.world;
    let admitted = call.session.lanes.borrow_mut().entry(plane).or_default().admit(plane, call.header);
    match admitted {
        Ok(Some(_)) => world.counters.borrow_mut().replays += 1,
        Err(IggyError::TransientNotAccepted) => world.counters.borrow_mut().overlaps += 1,
        Err(IggyError::InvalidCommand) => world.count_invalid("one number for two operations".to_owned()),
        Ok(None) | Err(_) => {}
    }
    if let Some(reply) = admitted? {
        return Ok(reply);
    }

    let outcome = match admit() {
        Ok(write) => run(world, plane, write).await,
        Err(error) => Err(error.into()),
    };
    call.session.lanes.borrow_mut().entry(plane).or_default().finish(plane, &outcome);
    outcome
}

async fn run(world: &World, plane: Plane, write: impl Future<Output = Outcome>) -> Outcome {
    world.counters.borrow_mut().uncommitted += 1;

    let (commits, step) = (&world.commits, world.commits.steps.get());
    let held = if plane == Plane::Metadata { &commits.changes_held } else { &commits.held };
    world.until(|| !held.get() || commits.steps.get() > step).await;
    let outcome = commits.run(write).await;

    world.counters.borrow_mut().uncommitted -= 1;
    outcome
}
