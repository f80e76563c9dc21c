//! A topic or group is deleted in two steps: an intent, and the deletion when all partitions are fenced
//! (core/metadata/src/stm/lifecycle.rs). In between, the topic takes no change.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::time::Duration;

use iggy::prelude::IggyError;
use iggy_binary_protocol::{WireDecode, WireIdentifier};

use crate::dispatch::{self, Call};
use crate::frame::{Failure, Outcome};

const FENCE: Duration = Duration::from_millis(5);

#[derive(Default)]
pub struct Deletions {
    /// While this is set, no partition installs its fence.
    pub held: Cell<bool>,
    /// The topics with an intent, by id and time of creation.
    pub pending: RefCell<HashSet<(u32, u64)>>,
}

/// The topic that a body begins with. `None`: it does not exist.
async fn topic_of(call: &Call<'_>) -> Option<(u32, u64)> {
    let (stream, size) = WireIdentifier::decode(&call.bytes).expect("a valid body");
    let (topic, _) = WireIdentifier::decode(&call.bytes[size..]).expect("a valid body");
    find(call, &stream, &topic).await
}

async fn find(call: &Call<'_>, stream: &WireIdentifier, topic: &WireIdentifier) -> Option<(u32, u64)> {
    let found = call.world.root.topic(stream, topic).await.ok()?;
    Some((found.topic.id, found.topic.created_at))
}

/// `request_lifecycle_blocked`.
pub async fn check(call: &Call<'_>, stream: &WireIdentifier, topic: &WireIdentifier) -> Outcome<()> {
    let pending = &call.world.deletions.pending;
    if pending.borrow().is_empty() {
        return Ok(());
    }

    match find(call, stream, topic).await {
        Some(topic) if pending.borrow().contains(&topic) => Err(IggyError::TransientNotAccepted.into()),
        _ => Ok(()),
    }
}

/// The request gets 57 at once. The result is for its repetition.
pub async fn delete(call: &Call<'_>) -> Outcome {
    let (world, deletions) = (call.world, &call.world.deletions);
    if let Some((number, status)) = call.session.refused_deletion.get()
        && number == call.header.request
    {
        return Err(Failure::Status(status));
    }

    let Some(topic) = topic_of(call).await else { return call.forward().await };
    if !deletions.pending.borrow_mut().insert(topic) {
        return Err(IggyError::TransientNotAccepted.into());
    }
    dispatch::answer_early(call, IggyError::TransientNotCommitted.as_code());

    tokio::time::sleep(FENCE).await;
    world.until(|| !deletions.held.get() && world.cluster.borrow().check_quorum().is_ok()).await;
    let outcome = call.forward().await;
    deletions.pending.borrow_mut().remove(&topic);

    if let Err(Failure::Status(status)) = outcome {
        call.session.refused_deletion.set(Some((call.header.request, status)));
    }
    outcome
}
