//! FetchMessages (core/server/src/dispatch/fetch.rs): resolve the targets, wait, allot, read.
//!
//! The listener's own FetchMessages is not used. Only a partition that was read or refused gets a section.

use bytes::Bytes;
use futures_util::future::join_all;
use iggy::prelude::IggyError;
use iggy_binary_protocol::codes::{GET_CONSUMER_OFFSET_CODE, POLL_MESSAGES_CODE};
use iggy_binary_protocol::requests::consumer_offsets::GetConsumerOffsetRequest;
use iggy_binary_protocol::requests::messages::{
    FetchMessagesRequest, FetchMessagesTarget, PollMessagesRequest,
};
use iggy_binary_protocol::responses::consumer_offsets::get_consumer_offset::ConsumerOffsetResponse;
use iggy_binary_protocol::responses::messages::{
    FetchMessagesResponse, FetchMessagesSection, FetchMessagesSectionHeader, PollMessagesResponseHeader,
};
use iggy_binary_protocol::responses::topics::GetTopicResponse;
use iggy_binary_protocol::{KIND_CONSUMER_GROUP, PartitionContext, WireEncode, WirePollingStrategy};
use tokio::time::Instant;

use crate::allot::{Amount, allot};
use crate::cluster::Key;
use crate::dispatch::Call;
use crate::frame::{Failure, Outcome};
use crate::history;
use crate::partition::fence;
use crate::polls::{self, Polled};
use crate::reads::{self, Reservation};
use crate::waits::{READ_BYTES_MAX, Wait};

struct Target {
    key: Key,
    max_bytes: u32,
    /// A shown offset.
    start: u64,
    /// The offsets from `start` to the end, with those in gaps.
    available: u64,
    /// The shown offset of the first message that has not expired.
    first_kept: u64,
    section: Option<Outcome<Polled>>,
}

struct Fetch<'a> {
    call: &'a Call<'a>,
    request: &'a FetchMessagesRequest,
    read_deadline: Instant,
}

impl Fetch<'_> {
    fn poll(&self, partition: u32, offset: u64, count: u32) -> PollMessagesRequest {
        PollMessagesRequest {
            consumer: self.request.consumer.clone(),
            stream_id: self.request.stream_id.clone(),
            topic_id: self.request.topic_id.clone(),
            partition_id: Some(partition),
            strategy: WirePollingStrategy::offset(offset),
            count,
            auto_commit: false,
        }
    }

    async fn topic(&self) -> Outcome<GetTopicResponse> {
        self.call.world.root.topic(&self.request.stream_id, &self.request.topic_id).await
    }

    /// A poll of no messages checks names and permission. False: another member owns the partition.
    async fn may_read(&self, partition: u32) -> Outcome<bool> {
        let reply =
            self.call.session.link.ask(POLL_MESSAGES_CODE, self.poll(partition, 0, 0).to_bytes()).await?;
        Ok(reply.decode::<PollMessagesResponseHeader>().partition_id == partition)
    }

    async fn after_stored_offset(&self, key: Key) -> Outcome<u64> {
        let PollMessagesRequest { consumer, stream_id, topic_id, partition_id, .. } = self.poll(key.1, 0, 0);
        let request = GetConsumerOffsetRequest { consumer, stream_id, topic_id, partition_id };
        let reply = self.call.session.link.ask(GET_CONSUMER_OFFSET_CODE, request.to_bytes()).await?;
        if reply.body.is_empty() {
            return Ok(0);
        }
        Ok(self.call.gaps(key).shown(reply.decode::<ConsumerOffsetResponse>().stored_offset) + 1)
    }

    /// A target that is refused here does not end the wait of the others (`resolve_fetch`). A target that
    /// starts after its stored offset always gets a section (`start_section`).
    async fn resolve(&self, topic: &GetTopicResponse, wanted: &FetchMessagesTarget) -> Target {
        let key = self.call.key(wanted.incarnation, wanted.partition_id);
        let mut start = wanted.strategy.value;
        let section = async {
            let partition = fence(topic, key)?;
            if self.request.consumer.kind == KIND_CONSUMER_GROUP && !self.may_read(key.1).await? {
                return Err(IggyError::ConsumerGroupPartitionNotOwned(0, key.1).into());
            }
            if wanted.strategy.kind != WirePollingStrategy::next().kind {
                return Ok(None);
            }

            self.call.check_primary(key)?;
            start = self.after_stored_offset(key).await?;
            let head = PollMessagesResponseHeader {
                partition_id: key.1,
                current_offset: self
                    .call
                    .gaps(key)
                    .shown(self.call.window(key).last(partition.current_offset)),
                messages_count: 0,
                context: PartitionContext { metadata_op: history::newest(), ..partition.context },
            };
            Ok(Some(Polled { head, batches: Bytes::new() }))
        };
        let section = section.await.transpose();
        Target { key, max_bytes: wanted.max_bytes, start, available: 0, first_kept: 0, section }
    }

    /// Sets `available`, and returns its sum. An error of one target ends the wait (`wait_for_ready`).
    fn measure(&self, topic: &GetTopicResponse, targets: &mut [&mut Target]) -> Result<u64, IggyError> {
        for target in targets.iter_mut() {
            self.call.check_primary(target.key)?;
            let messages = self.call.window(target.key).messages(fence(topic, target.key)?);
            let after =
                |end: u64| end.checked_sub(1).map_or(0, |last| self.call.gaps(target.key).shown(last) + 1);
            target.available = after(messages.end).saturating_sub(target.start);
            target.first_kept = after(messages.start);
        }
        Ok(targets.iter().map(|target| target.available).sum())
    }

    async fn read_one(&self, target: &Target, amount: Amount, auto_commit: bool) -> Outcome<Polled> {
        self.call.check_primary(target.key)?;
        let poll = self.poll(target.key.1, target.start, amount.messages as u32);
        polls::read(self.call, target.key, PollMessagesRequest { auto_commit, ..poll }, amount.bytes as u32)
            .await
    }

    /// With `all`, every target is read, so that each reports its own error.
    async fn read(&self, mut targets: Vec<&mut Target>, all: bool) -> Outcome<()> {
        let messages = u64::from(self.request.count);
        let limit = Amount { messages, bytes: self.request.max_bytes.min(READ_BYTES_MAX).into() };
        targets.retain(|target| all || target.available > 0);
        let ready = |t: &&mut Target| Amount {
            messages: if all { messages } else { t.available },
            bytes: t.max_bytes.into(),
        };
        let given = allot(&targets.iter().map(ready).collect::<Vec<_>>(), limit, all);

        // A target without room in the budget gets no section. If none has room, the fetch is refused.
        let has_ready = !targets.is_empty();
        let (reads, reservations): (Vec<_>, Vec<_>) = targets
            .into_iter()
            .zip(given)
            .filter_map(|(target, amount)| {
                Some(((target, amount?), Reservation::new(self.call, amount?.bytes)?))
            })
            .unzip();
        if has_ready && reads.is_empty() {
            return Err(IggyError::DeferredPollCapacityExceeded.into());
        }

        let results =
            join_all(reads.iter().zip(reservations).map(|((target, amount), reservation)| async move {
                reservation.finish(target.key, self.read_deadline).await?;
                self.read_one(target, *amount, false).await
            }))
            .await;

        // `read_allotted`: only the first message of the reply may exceed a limit, and then it comes alone.
        // A later partition that begins with such a message gets no section.
        let (mut is_first, mut is_full) = (true, false);
        for ((target, amount), mut result) in reads.into_iter().zip(results) {
            if is_full {
                break;
            }
            if let Ok(polled) = &result {
                match (polled.batches.len() as u64 > amount.bytes, is_first) {
                    (true, true) => is_full = true,
                    (true, false) => continue,
                    _ => {}
                }
                is_first &= polled.batches.is_empty();
                if self.request.auto_commit && !polled.batches.is_empty() {
                    result = self.read_one(target, amount, true).await;
                }
            }
            target.section = Some(result);
        }
        Ok(())
    }

    fn reply(&self, targets: &[Target]) -> Outcome {
        let mut sections = Vec::new();
        for (target, wanted) in targets.iter().zip(&self.request.targets) {
            let mut header = FetchMessagesSectionHeader {
                partition_id: target.key.1,
                status: 0,
                current_offset: 0,
                messages_count: 0,
                context: PartitionContext::default(),
                next_offset: 0,
                records_len: 0,
            };
            match &target.section {
                None => {}
                Some(Ok(polled)) => {
                    header.current_offset = polled.head.current_offset;
                    header.messages_count = polled.head.messages_count;
                    header.context = polled.head.context;
                    header.context.owner_generation = wanted.owner_generation;
                    header.next_offset =
                        polled.last_offset().map_or(target.start.max(target.first_kept), |last| last + 1);
                    header.records_len = polled.batches.len() as u32;
                    sections.push(FetchMessagesSection { header, records: &polled.batches });
                }
                Some(Err(Failure::Status(status))) => {
                    self.call.world.count_refusal(*status);
                    header.status = *status;
                    sections.push(FetchMessagesSection { header, records: &[] });
                }
                Some(Err(_)) => return Err(Failure::Disconnect),
            }
        }
        self.call.reply(FetchMessagesResponse { sections }.to_bytes().expect("valid sections"))
    }
}

pub async fn fetch(call: &Call<'_>, request: &FetchMessagesRequest) -> Outcome {
    call.world.cluster.borrow().check_quorum()?;
    let keys = request.targets.iter().map(|target| (target.incarnation, target.partition_id)).collect();
    let mut wait = Wait::begin(call, keys, request.wait_us);
    if request.wait_us > 0 {
        wait.check_place()?;
    }

    let fetch = Fetch { call, request, read_deadline: reads::deadline(request.request_timeout_us) };
    let (allowed, topic) = tokio::join!(fetch.may_read(0), fetch.topic());
    let mut topic = allowed.and(topic)?;
    let mut targets = Vec::new();
    for wanted in &request.targets {
        targets.push(fetch.resolve(&topic, wanted).await);
    }

    let mut open: Vec<_> =
        targets.iter_mut().filter(|target| !matches!(target.section, Some(Err(_)))).collect();
    let failed = loop {
        let Ok(available) = fetch.measure(&topic, &mut open) else { break true };
        if available >= u64::from(request.min_count) || open.is_empty() || wait.is_over() {
            break false;
        }
        wait.pause().await?;
        topic = fetch.topic().await?;
    };

    if open.iter().any(|target| target.available > 0) {
        wait.check_place()?;
    }
    fetch.read(open, failed).await?;

    let reads = &call.world.reads;
    reads.replies_waiting.update(|count| count + 1);
    call.world.until(|| !reads.replies_held.get()).await;
    reads.replies_waiting.update(|count| count - 1);
    fetch.reply(&targets)
}
