//! Reads of one partition.

use bytes::Bytes;
use iggy::prelude::IggyError;
use iggy_binary_protocol::codes::POLL_MESSAGES_DEFERRED_CODE;
use iggy_binary_protocol::requests::consumer_offsets::GetConsumerOffsetRequest;
use iggy_binary_protocol::requests::messages::{
    DeferredPollMessagesRequest, MIN_DEFERRED_POLL_REPLY_MARGIN_US, PollMessagesRequest,
};
use iggy_binary_protocol::responses::consumer_offsets::get_consumer_offset::ConsumerOffsetResponse;
use iggy_binary_protocol::responses::messages::poll_messages::{
    POLL_RESPONSE_HEADER_SIZE, PollMessagesResponseHeader, PolledBatchesIterator,
};
use iggy_binary_protocol::{KIND_EXTERNAL_GROUP, RequestHeader, WireEncode, WirePollingStrategy};

use crate::cluster::{Group, Key};
use crate::dispatch::Call;
use crate::frame::{Outcome, Reply};
use crate::history;
use crate::partition::fence;
use crate::waits::{READ_BYTES_MAX, Wait};

/// The result of a poll, with shown offsets.
pub struct Polled {
    pub head: PollMessagesResponseHeader,
    pub batches: Bytes,
}

impl Polled {
    fn new(reply: &Reply, group: &Group) -> Self {
        let mut head: PollMessagesResponseHeader = reply.decode();
        head.current_offset = group.gaps.shown(group.window.last(head.current_offset));
        head.context.metadata_op = history::newest();
        let batches = group.gaps.shown_batches(reply.body.slice(POLL_RESPONSE_HEADER_SIZE..));
        Self { head, batches: group.producers.shown_batches(batches) }
    }

    fn offsets(&self) -> impl Iterator<Item = u64> {
        PolledBatchesIterator::new(&self.batches).map(|message| message.expect("a message").offset)
    }

    pub fn last_offset(&self) -> Option<u64> {
        self.offsets().last()
    }

    pub fn clear(&mut self) {
        self.head.messages_count = 0;
        self.batches.clear();
    }

    fn to_bytes(&self) -> Bytes {
        [&self.head.to_le_bytes()[..], &self.batches].concat().into()
    }
}

/// Reads without a wait. A first message that is larger than `max_bytes` comes alone.
async fn read_listener(
    call: &Call<'_>,
    key: Key,
    mut poll: PollMessagesRequest,
    max_bytes: u32,
) -> Outcome<Polled> {
    let from = (poll.strategy.kind == WirePollingStrategy::offset(0).kind).then_some(poll.strategy.value);
    if let Some(from) = from {
        poll.strategy.value = call.gaps(key).stored(from);
    }

    let request_timeout_us = MIN_DEFERRED_POLL_REPLY_MARGIN_US;
    let request =
        DeferredPollMessagesRequest { poll, wait_us: 0, min_count: 1, max_bytes, request_timeout_us };
    let reserved = POLL_MESSAGES_DEFERRED_CODE.to_le_bytes();
    let header = RequestHeader { reserved, partition_incarnation: key.0, ..*call.header };
    let reply = call.session.link.forward(&header, request.to_bytes()).await?;

    // The listener lowers an offset to the end, and then returns messages that arrive during the read.
    let mut polled = Polled::new(&reply, call.world.cluster.borrow_mut().group(key));
    if polled.offsets().next().is_some_and(|first| Some(first) < from) {
        polled.clear();
    }
    Ok(polled)
}

/// The same inside the partition's window.
async fn read_stored(
    call: &Call<'_>,
    key: Key,
    mut poll: PollMessagesRequest,
    max_bytes: u32,
) -> Outcome<Polled> {
    let (window, gaps) = (call.window(key), call.gaps(key));
    if window.first == 0 && window.replay.is_none() {
        return read_listener(call, key, poll, max_bytes).await;
    }

    let look = PollMessagesRequest { auto_commit: false, ..poll.clone() };
    let mut polled = read_listener(call, key, look, max_bytes).await?;
    let first = polled.offsets().next().map(|first| gaps.stored(first));
    let Some(mut first) = first else { return Ok(polled) };
    if poll.strategy.kind == WirePollingStrategy::last().kind {
        first = first.min(window.end().saturating_sub(poll.count.into()));
    }

    first = first.max(window.first);
    poll.count = window.end().saturating_sub(first).min(poll.count.into()) as u32;
    if poll.count == 0 {
        polled.clear();
        return Ok(polled);
    }
    poll.strategy = WirePollingStrategy::offset(gaps.shown(first));
    read_listener(call, key, poll, max_bytes).await
}

/// The same, up to a fault of the disk. If that hits the first message, the page is empty and has an error
/// (`PollPlan::execute_with_limit`).
async fn read_disk(
    call: &Call<'_>,
    key: Key,
    mut poll: PollMessagesRequest,
    max_bytes: u32,
) -> Outcome<(Polled, Option<IggyError>)> {
    let fault = call.world.cluster.borrow_mut().group(key).disk_fault.clone();
    if let Some(fault) = fault {
        let look = PollMessagesRequest { auto_commit: false, ..poll.clone() };
        let mut polled = read_stored(call, key, look, max_bytes).await?;
        let offsets: Vec<_> = polled.offsets().collect();

        match offsets.iter().position(|offset| fault.offsets.contains(offset)) {
            Some(0) => {
                polled.clear();
                return Ok((polled, Some(fault.error())));
            }
            Some(count) => {
                (poll.strategy, poll.count) = (WirePollingStrategy::offset(offsets[0]), count as u32)
            }
            None if !poll.auto_commit => return Ok((polled, None)),
            None => {}
        }
    }
    Ok((read_stored(call, key, poll, max_bytes).await?, None))
}

/// Deferred polls and fetches report a fault of the disk (`PollReadResult::checked`). A plain poll cannot.
pub async fn read(call: &Call<'_>, key: Key, poll: PollMessagesRequest, max_bytes: u32) -> Outcome<Polled> {
    let (polled, error) = read_disk(call, key, poll, max_bytes).await?;
    error.map_or(Ok(polled), |error| Err(error.into()))
}

pub async fn poll(call: &Call<'_>, request: PollMessagesRequest) -> Outcome {
    let key = call.enter(&request.stream_id, &request.topic_id, request.partition_id).await?;
    call.world.until(|| !call.is_stalled(key)).await;
    if request.count == 0 {
        let reply = call.forward().await?;
        let polled = Polled::new(&reply, call.world.cluster.borrow_mut().group(key));
        return call.reply(polled.to_bytes());
    }
    call.reply(read_disk(call, key, request, u32::MAX).await?.0.to_bytes())
}

pub async fn deferred_poll(call: &Call<'_>, request: DeferredPollMessagesRequest) -> Outcome {
    let poll = request.poll;
    let key = call.enter(&poll.stream_id, &poll.topic_id, poll.partition_id).await?;
    let max_bytes = request.max_bytes.min(READ_BYTES_MAX);
    let mut wait = Wait::begin(call, vec![key], request.wait_us);
    wait.check_place()?;

    loop {
        call.world.until(|| !call.is_stalled(key)).await;
        let look = PollMessagesRequest { auto_commit: false, ..poll.clone() };
        let mut polled = read(call, key, look, max_bytes).await?;
        let is_full = polled.last_offset().is_some_and(|last| last < polled.head.current_offset);
        let is_owner = polled.head.partition_id == key.1;

        if polled.head.messages_count >= request.min_count || is_full || !is_owner || wait.is_over() {
            if poll.auto_commit {
                polled = read(call, key, poll, max_bytes).await?;
            }
            return call.reply(polled.to_bytes());
        }
        wait.pause().await?;
        call.check_primary(key)?;
    }
}

pub async fn get_offset(call: &Call<'_>, request: &GetConsumerOffsetRequest) -> Outcome {
    let _turn = call.offset_turn(&request.consumer).await;
    let key = call.enter(&request.stream_id, &request.topic_id, request.partition_id).await?;
    let reply = call.forward().await?;

    // The listener does not check the incarnation of this request.
    fence(&call.world.root.topic(&request.stream_id, &request.topic_id).await?, key)?;
    if reply.body.is_empty() {
        return Ok(reply);
    }

    let mut found: ConsumerOffsetResponse = reply.decode();
    found.current_offset = call.gaps(key).shown(call.window(key).last(found.current_offset));
    if request.consumer.kind != KIND_EXTERNAL_GROUP {
        found.stored_offset = call.gaps(key).shown(found.stored_offset);
    }
    if let Some(replay) = call.window(key).replay {
        let Some(offset) = replay.offset else { return call.reply(Bytes::new()) };
        found.stored_offset = offset;
    }
    call.reply(found.to_bytes())
}
