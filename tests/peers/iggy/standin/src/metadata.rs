//! Changes of metadata at the leader, and routes and topics as each node knows them.

use bytes::BytesMut;
use iggy::prelude::IggyError;
use iggy_binary_protocol::codes::UPDATE_RESOURCE_CODE;
use iggy_binary_protocol::requests::messages::GetPartitionRouteRequest;
use iggy_binary_protocol::requests::system::{ResourceTarget, UpdateResourceRequest};
use iggy_binary_protocol::requests::topics::CreateTopicRequest;
use iggy_binary_protocol::responses::messages::PartitionRouteResponse;
use iggy_binary_protocol::responses::streams::{GetStreamResponse, TopicHeader};
use iggy_binary_protocol::responses::system::DescribeOptionsResponse;
use iggy_binary_protocol::responses::topics::{GetTopicResponse, GetTopicsResponse};
use iggy_binary_protocol::{
    WireDecode, WireEncode, WireIdentifier, WireOptions, WireUserHeaderEntry, encode_user_headers,
};

use crate::cluster::Cluster;
use crate::decode::Body;
use crate::deletions;
use crate::dispatch::Call;
use crate::frame::Outcome;
use crate::lane::{self, Plane};
use crate::partition::key_of;

const FACTOR: &[u8] = b"replication_factor";
const TOPIC_SIZE: &[u8] = b"max_topic_size";

fn options_of<'a>(entries: impl Iterator<Item = WireUserHeaderEntry<'a>>) -> WireOptions {
    let entries: Vec<_> = entries.map(|e| (e.key_kind.0, e.key, e.value_kind.0, e.value)).collect();
    let mut bytes = BytesMut::new();
    encode_user_headers(&entries, &mut bytes);
    WireOptions::from_validated(bytes.freeze())
}

/// The listener has only the factor 1.
fn with_factor(options: &WireOptions, factor: u32) -> WireOptions {
    let value = &factor.to_le_bytes();
    options_of(options.iter().map(|e| if e.key == FACTOR { WireUserHeaderEntry { value, ..e } } else { e }))
}

/// By default every node has a copy.
fn factor_of(cluster: &Cluster, topic: &TopicHeader) -> u32 {
    cluster.factors.get(&(topic.id, topic.created_at)).copied().unwrap_or(cluster.nodes.len() as u32)
}

fn show_factor(cluster: &Cluster, topic: &mut TopicHeader) {
    let factor = factor_of(cluster, topic);
    topic.options = with_factor(&topic.options, factor);
    topic.derived_options = with_factor(&topic.derived_options, factor);
}

fn show_topic(call: &Call<'_>, mut found: GetTopicResponse) -> GetTopicResponse {
    let mut cluster = call.world.cluster.borrow_mut();
    show_factor(&cluster, &mut found.topic);
    let factor = factor_of(&cluster, &found.topic) as usize;

    for partition in &mut found.partitions {
        let key = key_of(partition);
        let messages = cluster.group(key).window.messages(partition);
        let end = messages.end.min(cluster.late_end(call.connection.place, key).unwrap_or(u64::MAX));
        let is_counted = cluster.group(key).window.replay.is_none_or(|replay| replay.is_counted);
        let count = if is_counted { end.saturating_sub(messages.start) } else { 0 };
        if count < partition.messages_count {
            partition.size_bytes = partition.size_bytes * count / partition.messages_count;
            partition.messages_count = count;
        }
        partition.current_offset = end.checked_sub(1).map_or(0, |last| cluster.group(key).gaps.shown(last));
        partition.context.metadata_op = cluster.frontier(call.connection.place).op();
        cluster.place_copies(key, factor);
        (partition.members, partition.in_sync_members) = cluster.members(key);
    }
    found.topic.messages_count = found.partitions.iter().map(|partition| partition.messages_count).sum();
    found.topic.size_bytes = found.partitions.iter().map(|partition| partition.size_bytes).sum();
    found
}

/// For a list of topics. The request's body begins with their stream.
async fn show_headers(call: &Call<'_>, topics: &mut [TopicHeader]) {
    let (stream, _) = WireIdentifier::decode(&call.bytes).expect("a valid body");
    for topic in topics {
        let is_windowed = call.world.cluster.borrow().windowed.contains(&(topic.id, topic.created_at));
        if is_windowed
            && let Ok(found) = call.world.root.topic(&stream, &WireIdentifier::numeric(topic.id)).await
        {
            *topic = show_topic(call, found).topic;
        }
        show_factor(&call.world.cluster.borrow(), topic);
    }
}

pub async fn topic(call: &Call<'_>) -> Outcome {
    let mut reply = call.forward().await?;
    let found = (!reply.body.is_empty()).then(|| show_topic(call, reply.decode()));

    let mut cluster = call.world.cluster.borrow_mut();
    let frontier = cluster.frontier(call.connection.place);
    reply.body =
        found.filter(|found| frontier.has(&found.topic)).map(|found| found.to_bytes()).unwrap_or_default();
    reply.header.commit = reply.header.commit.min(frontier.op());
    Ok(reply)
}

pub async fn topics(call: &Call<'_>) -> Outcome {
    let mut reply = call.forward().await?;
    let mut found: GetTopicsResponse = reply.decode();
    show_headers(call, &mut found.topics).await;

    let mut cluster = call.world.cluster.borrow_mut();
    let frontier = cluster.frontier(call.connection.place);
    found.topics.retain(|topic| frontier.has(topic));
    reply.header.commit = reply.header.commit.min(frontier.op());
    reply.body = found.to_bytes();
    Ok(reply)
}

pub async fn stream(call: &Call<'_>) -> Outcome {
    let mut reply = call.forward().await?;
    if reply.body.is_empty() {
        return Ok(reply);
    }

    let mut found: GetStreamResponse = reply.decode();
    show_headers(call, &mut found.topics).await;
    reply.body = found.to_bytes();
    Ok(reply)
}

pub async fn options(call: &Call<'_>) -> Outcome {
    let mut found: DescribeOptionsResponse = call.forward().await?.decode();

    let cluster = call.world.cluster.borrow();
    let factor = cluster.default_factor.unwrap_or(cluster.nodes.len() as u32);
    for entry in found.entries.iter_mut().filter(|entry| entry.key.as_str().as_bytes() == FACTOR) {
        entry.default_value = factor.to_le_bytes().to_vec().into();
    }
    call.reply(found.to_bytes())
}

pub async fn route(call: &Call<'_>, request: &GetPartitionRouteRequest) -> Outcome {
    let mut route: PartitionRouteResponse = call.forward().await?.decode();

    let mut cluster = call.world.cluster.borrow_mut();
    route.view = cluster.known_view(call.connection.place, (route.incarnation, request.partition_id));
    route.metadata_op = cluster.frontier(call.connection.place).op();
    route.primary_replica = cluster.replica_of(route.view);
    call.reply(route.to_bytes())
}

async fn create_topic(call: &Call<'_>, mut request: CreateTopicRequest) -> Outcome {
    let chosen = request.options.iter().find(|entry| entry.key == FACTOR);
    let factor = chosen.map(|entry| entry.value.try_into().map_or(0, u32::from_le_bytes));
    if factor.is_some_and(|factor| factor == 0 || factor as usize > call.world.cluster.borrow().nodes.len()) {
        return Err(IggyError::InvalidReplicationFactor.into());
    }

    request.options = with_factor(&request.options, 1);
    let mut reply = call.forward_as(request.to_bytes()).await?;
    if reply.succeeded() {
        let created = GetTopicResponse::decode_from(&reply.body[4..]).expect("a topic");
        let topic = (created.topic.id, created.topic.created_at);
        let factor = factor.or(call.world.cluster.borrow().default_factor);
        call.world.cluster.borrow_mut().factors.extend(factor.map(|factor| (topic, factor)));
        reply.body = [&reply.body[..4], &show_topic(call, created).to_bytes()].concat().into();
    }
    Ok(reply)
}

/// All partitions share `max_topic_size` (gateways/kafka/src/bridge/topic_settings.rs). The listener keeps
/// the share of each partition instead, so the size of the topic is set again.
async fn resize(call: &Call<'_>, stream_id: WireIdentifier, topic_id: WireIdentifier) -> Outcome {
    let before = call.world.root.topic(&stream_id, &topic_id).await;
    let reply = call.forward().await?;
    let Ok(before) = before else { return Ok(reply) };

    let options = options_of(before.topic.options.iter().filter(|entry| entry.key == TOPIC_SIZE));
    if reply.succeeded() && !options.is_empty() {
        let target = ResourceTarget::Topic { stream_id, topic_id };
        let update = UpdateResourceRequest { target, reset: Default::default(), options };
        call.world.root.link().await?.ask(UPDATE_RESOURCE_CODE, update.to_bytes()).await?;
    }
    Ok(reply)
}

pub async fn change(call: &Call<'_>, body: Body) -> Outcome {
    call.world.cluster.borrow().check_leader(call.connection.place)?;

    let write = async {
        if let Body::Resize(stream, topic) | Body::ChangeTopic(stream, topic) = &body {
            deletions::check(call, stream, topic).await?;
        }
        match body {
            Body::Delete => deletions::delete(call).await,
            Body::CreateTopic(request) => create_topic(call, request).await,
            Body::Resize(stream, topic) => resize(call, stream, topic).await,
            _ => call.forward().await,
        }
    };
    lane::commit(call, Plane::Metadata, write).await
}
