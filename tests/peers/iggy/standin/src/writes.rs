//! Sends and changes of stored offsets.

use bytes::Bytes;
use iggy::prelude::IggyError;
use iggy_binary_protocol::batch::BatchProducer;
use iggy_binary_protocol::requests::consumer_offsets::{
    DeleteConsumerOffsetRequest, StoreConsumerOffsetRequest,
};
use iggy_binary_protocol::requests::messages::SendMessagesHeader;
use iggy_binary_protocol::responses::messages::SendMessagesResponse;
use iggy_binary_protocol::{KIND_EXTERNAL_GROUP, WireEncode, WirePartitioning};

use crate::cluster::Key;
use crate::dispatch::Call;
use crate::frame::Outcome;
use crate::lane::{self, Plane};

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

async fn append(call: &Call<'_>, key: Key, producer: Option<BatchProducer>) -> Outcome {
    // iggy_common, `IggyError::ProducerUnknown`.
    if let Some(producer) = producer
        && producer.base_sequence() != 0
        && !call.world.cluster.borrow().has_earlier_producers
        && !call.world.cluster.borrow_mut().group(key).producers.contains(&producer.producer_id())
    {
        return Err(IggyError::ProducerUnknown.into());
    }

    let mut reply = write(call, key, call.bytes.clone()).await?;
    call.world.commits.appended.notify_waiters();

    let mut cluster = call.world.cluster.borrow_mut();
    let mut sent: SendMessagesResponse = reply.decode();
    cluster.group(key).producers.extend(producer.map(|producer| producer.producer_id()));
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

    let key = call.enter(&target.stream_id, &target.topic_id, Some(partition)).await?;
    lane::commit(call, Plane::Partition(key), append(call, key, producer)).await
}

pub async fn store_offset(call: &Call<'_>, mut request: StoreConsumerOffsetRequest) -> Outcome {
    let _turn = call.offset_turn(&request.consumer).await;
    let key = call.enter(&request.stream_id, &request.topic_id, request.partition_id).await?;

    // The offset of an external group is only a number for the server.
    if request.consumer.kind != KIND_EXTERNAL_GROUP {
        request.offset = call.gaps(key).stored(request.offset);
    }
    lane::commit(call, Plane::Partition(key), write(call, key, request.to_bytes())).await
}

pub async fn delete_offset(call: &Call<'_>, request: &DeleteConsumerOffsetRequest) -> Outcome {
    let _turn = call.offset_turn(&request.consumer).await;
    let key = call.enter(&request.stream_id, &request.topic_id, request.partition_id).await?;
    lane::commit(call, Plane::Partition(key), write(call, key, call.bytes.clone())).await
}
