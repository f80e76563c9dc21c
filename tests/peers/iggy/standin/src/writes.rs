//! Sends and changes of stored offsets.

use bytes::Bytes;
use iggy::prelude::IggyError;
use iggy_binary_protocol::batch::{BatchHeader, BatchProducer};
use iggy_binary_protocol::codec::read_u32_le;
use iggy_binary_protocol::codes::GET_CONSUMER_OFFSET_CODE;
use iggy_binary_protocol::requests::consumer_offsets::{
    DeleteConsumerOffsetRequest, StoreConsumerOffsetRequest,
};
use iggy_binary_protocol::requests::messages::SendMessagesHeader;
use iggy_binary_protocol::responses::messages::SendMessagesResponse;
use iggy_binary_protocol::{KIND_CONSUMER, KIND_EXTERNAL_GROUP, WireEncode, WirePartitioning};

use crate::batches::with_headers;
use crate::cluster::Key;
use crate::dispatch::Call;
use crate::frame::Outcome;
use crate::lane::{self, Plane};
use crate::partition::fence;
use crate::producers::Admission;

/// The reply names a place in the partition's log (`ReplyHeader::from_prepare`). It is made higher than the
/// newest metadata operation, so a client that takes it for one gets 58.
async fn write(call: &Call<'_>, key: Key, body: Bytes) -> Outcome {
    let mut reply = call.forward_as(body).await?;

    let mut cluster = call.world.cluster.borrow_mut();
    let group = cluster.group(key);
    group.commits += 1;
    reply.header.op += group.commits;
    reply.header.commit = reply.header.op;
    Ok(reply)
}

/// The request's body with another stamp.
fn stamped(send: &Bytes, stamp: BatchProducer) -> Bytes {
    let (target, batch) = send.split_at(4 + read_u32_le(send, 0).expect("a decoded send") as usize);
    if BatchHeader::decode(batch).expect("a decoded batch").producer == Some(stamp) {
        return send.clone();
    }
    [target, &with_headers(batch, |header| header.producer = Some(stamp))].concat().into()
}

fn admit(call: &Call<'_>, key: Key, stamp: BatchProducer) -> Result<Admission, IggyError> {
    let mut cluster = call.world.cluster.borrow_mut();
    let has_earlier = cluster.has_earlier_producers;
    cluster.group(key).producers.admit(stamp, has_earlier)
}

async fn append(call: &Call<'_>, key: Key, admission: Option<Admission>) -> Outcome {
    let mut reply = if let Some(admission) = admission {
        let _turn = admission.turn.lock().await;
        let reply = write(call, key, stamped(&call.bytes, admission.stored)).await?;
        call.world.cluster.borrow_mut().group(key).producers.commit(&admission);
        reply
    } else {
        write(call, key, call.bytes.clone()).await?
    };
    call.world.commits.appended.notify_waiters();

    let mut cluster = call.world.cluster.borrow_mut();
    let mut sent: SendMessagesResponse = reply.decode();
    for confirmation in &mut sent.confirmations {
        cluster.record_send(key, confirmation.base_offset);
        confirmation.base_offset = cluster.group(key).gaps.shown(confirmation.base_offset);
    }
    reply.body = sent.to_bytes();
    Ok(reply)
}

pub async fn send(call: &Call<'_>, target: &SendMessagesHeader, producer: Option<BatchProducer>) -> Outcome {
    let WirePartitioning::PartitionId(partition) = target.partitioning else {
        call.world.count_invalid("a send names no partition, so it has no route".to_owned());
        return Err(IggyError::InvalidCommand.into());
    };

    let key = call.enter_to_write(&target.stream_id, &target.topic_id, Some(partition)).await?;
    let admit = || Ok(append(call, key, producer.map(|stamp| admit(call, key, stamp)).transpose()?));
    lane::commit_admitted(call, Plane::Partition(key), admit).await
}

pub async fn store_offset(call: &Call<'_>, mut request: StoreConsumerOffsetRequest) -> Outcome {
    let _turn = call.offset_turn(&request.consumer).await;
    let key = call.enter_to_write(&request.stream_id, &request.topic_id, request.partition_id).await?;

    // The offset of an external group is only a number for the server.
    if request.consumer.kind != KIND_EXTERNAL_GROUP {
        request.offset = call.gaps(key).stored(request.offset);
    }
    let store = async {
        let reply = write(call, key, request.to_bytes()).await?;
        call.world.counters.borrow_mut().stored_offsets += u64::from(reply.succeeded());
        Ok(reply)
    };
    lane::commit(call, Plane::Partition(key), store).await
}

pub async fn delete_offset(call: &Call<'_>, request: &DeleteConsumerOffsetRequest) -> Outcome {
    let _turn = call.offset_turn(&request.consumer).await;
    let key = call.enter_to_write(&request.stream_id, &request.topic_id, request.partition_id).await?;

    // A missing offset is refused before anything is committed. The body of a read lacks only the last byte.
    let place = call.bytes.slice(..call.bytes.len() - 1);
    let is_missing = request.consumer.kind == KIND_CONSUMER
        && call.session.link.ask(GET_CONSUMER_OFFSET_CODE, place).await?.body.is_empty();
    if is_missing {
        fence(&call.world.root.topic(&request.stream_id, &request.topic_id).await?, key)?;
    }
    let admit = || {
        if is_missing {
            return Err(IggyError::ConsumerOffsetNotFound(0));
        }
        Ok(write(call, key, call.bytes.clone()))
    };
    lane::commit_admitted(call, Plane::Partition(key), admit).await
}
