//! Every request goes through the decoders of Apache's crate.

use std::error::Error;

use iggy_binary_protocol::batch::{BatchProducer, decode_batch_slice};
use iggy_binary_protocol::codec::read_u32_le;
use iggy_binary_protocol::codes::*;
use iggy_binary_protocol::consensus::operation_for_code;
use iggy_binary_protocol::requests::users::login_register::BindSecret;
use iggy_binary_protocol::requests::{
    consumer_groups::*, consumer_offsets::*, messages::*, partitions::*, personal_access_tokens::*,
    segments::*, streams::*, system::*, topics::*, users::*,
};
use iggy_binary_protocol::{
    ClientVersionInfo, CommandMeta, ConsensusHeader, Operation, RequestHeader, WireDecode, WireIdentifier,
    is_protocol_compatible, lookup_command, validate_user_headers,
};

type Decoded<T> = Result<T, Box<dyn Error>>;

/// The parts of a body that the rules need.
pub enum Body {
    /// A login or a binding with another protocol version.
    OtherVersion,
    Login(BindSecret),
    Bind(BindSessionRequest),
    Route(GetPartitionRouteRequest),
    Send(SendMessagesHeader, Option<BatchProducer>),
    StoreOffset(StoreConsumerOffsetRequest),
    DeleteOffset(DeleteConsumerOffsetRequest),
    GetOffset(GetConsumerOffsetRequest),
    Poll(PollMessagesRequest),
    DeferredPoll(DeferredPollMessagesRequest),
    Fetch(FetchMessagesRequest),
    CreateTopic(CreateTopicRequest),
    /// Stream and topic whose number of partitions changes.
    Resize(WireIdentifier, WireIdentifier),
    /// Stream and topic whose options change.
    ChangeTopic(WireIdentifier, WireIdentifier),
    /// Of a topic, or of one of its groups.
    Delete,
    Other,
}

impl Body {
    pub fn is_for_a_partition(&self) -> bool {
        use Body::*;
        matches!(
            self,
            Send(..) | StoreOffset(_) | DeleteOffset(_) | GetOffset(_) | Poll(_) | DeferredPoll(_) | Fetch(_)
        )
    }
}

pub fn header(head: &[u8]) -> Decoded<RequestHeader> {
    let header: RequestHeader =
        bytemuck::checked::try_pod_read_unaligned(head).map_err(|_| "an unknown command or operation")?;
    header.validate()?;
    Ok(header)
}

pub fn command(header: &RequestHeader) -> Decoded<&'static CommandMeta> {
    let code = match header.operation {
        Operation::Register => LOGIN_REGISTER_CODE,
        Operation::Logout => LOGOUT_USER_CODE,
        Operation::NonReplicated => u32::from_le_bytes(header.reserved),
        other => other.to_command_code().ok_or("an operation between nodes")?,
    };
    let command = lookup_command(code).filter(|_| operation_for_code(code) == header.operation);
    Ok(command.ok_or_else(|| format!("no command {code} with the operation {:?}", header.operation))?)
}

fn whole<T: WireDecode>(bytes: &[u8]) -> Decoded<T> {
    match T::decode(bytes)? {
        (request, size) if size == bytes.len() => Ok(request),
        (_, size) => Err(format!("{} bytes after the end", bytes.len() - size).into()),
    }
}

fn other<T: WireDecode>(bytes: &[u8]) -> Decoded<Body> {
    whole::<T>(bytes).map(|_| Body::Other)
}

fn send(bytes: &[u8]) -> Decoded<Body> {
    let target_bytes = read_u32_le(bytes, 0)? as usize;
    let (target, rest) = bytes[4..].split_at_checked(target_bytes).ok_or("the target is cut")?;
    let target: SendMessagesHeader = whole(target)?;

    let batch = decode_batch_slice(rest)?;
    let count = batch.message_count();
    if count == 0 || count != target.messages_count || batch.header.total_size() != rest.len() {
        return Err("the count or the size of the batch is wrong".into());
    }
    for message in &batch {
        validate_user_headers(message.user_headers)?;
    }
    Ok(Body::Send(target, batch.header.producer))
}

fn session(code: u32, bytes: &[u8]) -> Decoded<Body> {
    if !is_protocol_compatible(ClientVersionInfo::decode_from(bytes)?.protocol_version) {
        Ok(Body::OtherVersion)
    } else if code == BIND_SESSION_CODE {
        whole(bytes).map(Body::Bind)
    } else if let Ok(login) = whole::<LoginRegisterRequest>(bytes) {
        Ok(Body::Login(login.bind_secret))
    } else {
        Ok(Body::Login(whole::<LoginRegisterWithPatRequest>(bytes)?.bind_secret))
    }
}

pub fn body(code: u32, bytes: &[u8]) -> Decoded<Body> {
    match code {
        LOGIN_REGISTER_CODE | BIND_SESSION_CODE => session(code, bytes),
        SEND_MESSAGES_CODE => send(bytes),
        GET_PARTITION_ROUTE_CODE => whole(bytes).map(Body::Route),
        STORE_CONSUMER_OFFSET_CODE => whole(bytes).map(Body::StoreOffset),
        DELETE_CONSUMER_OFFSET_CODE => whole(bytes).map(Body::DeleteOffset),
        GET_CONSUMER_OFFSET_CODE => whole(bytes).map(Body::GetOffset),
        POLL_MESSAGES_CODE => whole(bytes).map(Body::Poll),
        POLL_MESSAGES_DEFERRED_CODE => whole(bytes).map(Body::DeferredPoll),
        FETCH_MESSAGES_CODE => whole(bytes).map(Body::Fetch),
        CREATE_TOPIC_CODE => whole(bytes).map(Body::CreateTopic),
        CREATE_PARTITIONS_CODE => {
            whole(bytes).map(|r: CreatePartitionsRequest| Body::Resize(r.stream_id, r.topic_id))
        }
        DELETE_PARTITIONS_CODE => {
            whole(bytes).map(|r: DeletePartitionsRequest| Body::Resize(r.stream_id, r.topic_id))
        }
        PING_CODE | CANCEL_DEFERRED_REQUEST_CODE => other::<PingRequest>(bytes),
        GET_SNAPSHOT_FILE_CODE => other::<GetSnapshotRequest>(bytes),
        GET_STATS_CODE => other::<GetStatsRequest>(bytes),
        GET_CLUSTER_METADATA_CODE => other::<GetClusterMetadataRequest>(bytes),
        DESCRIBE_OPTIONS_CODE => other::<DescribeOptionsRequest>(bytes),
        UPDATE_RESOURCE_CODE => whole(bytes).map(|request: UpdateResourceRequest| match request.target {
            ResourceTarget::Topic { stream_id, topic_id } => Body::ChangeTopic(stream_id, topic_id),
            _ => Body::Other,
        }),
        GET_METADATA_CHANGES_CODE => other::<GetMetadataChangesRequest>(bytes),
        GET_ME_CODE => other::<GetMeRequest>(bytes),
        GET_CLIENT_CODE => other::<GetClientRequest>(bytes),
        GET_CLIENTS_CODE => other::<GetClientsRequest>(bytes),
        GET_USER_CODE => other::<GetUserRequest>(bytes),
        GET_USERS_CODE => other::<GetUsersRequest>(bytes),
        CREATE_USER_CODE => other::<CreateUserRequest>(bytes),
        DELETE_USER_CODE => other::<DeleteUserRequest>(bytes),
        UPDATE_PERMISSIONS_CODE => other::<UpdatePermissionsRequest>(bytes),
        CHANGE_PASSWORD_CODE => other::<ChangePasswordRequest>(bytes),
        LOGOUT_USER_CODE => other::<LogoutUserRequest>(bytes),
        GET_PERSONAL_ACCESS_TOKENS_CODE => other::<GetPersonalAccessTokensRequest>(bytes),
        CREATE_PERSONAL_ACCESS_TOKEN_CODE => other::<CreatePersonalAccessTokenRequest>(bytes),
        DELETE_PERSONAL_ACCESS_TOKEN_CODE => other::<DeletePersonalAccessTokenRequest>(bytes),
        GET_STREAM_CODE => other::<GetStreamRequest>(bytes),
        GET_STREAMS_CODE => other::<GetStreamsRequest>(bytes),
        CREATE_STREAM_CODE => other::<CreateStreamRequest>(bytes),
        DELETE_STREAM_CODE => other::<DeleteStreamRequest>(bytes),
        GET_TOPIC_CODE => other::<GetTopicRequest>(bytes),
        GET_TOPICS_CODE => other::<GetTopicsRequest>(bytes),
        DELETE_TOPIC_CODE => whole::<DeleteTopicRequest>(bytes).map(|_| Body::Delete),
        DELETE_SEGMENTS_CODE => other::<DeleteSegmentsRequest>(bytes),
        GET_CONSUMER_GROUP_CODE => other::<GetConsumerGroupRequest>(bytes),
        GET_CONSUMER_GROUPS_CODE => other::<GetConsumerGroupsRequest>(bytes),
        CREATE_CONSUMER_GROUP_CODE => other::<CreateConsumerGroupRequest>(bytes),
        DELETE_CONSUMER_GROUP_CODE => whole::<DeleteConsumerGroupRequest>(bytes).map(|_| Body::Delete),
        JOIN_CONSUMER_GROUP_CODE => other::<JoinConsumerGroupRequest>(bytes),
        LEAVE_CONSUMER_GROUP_CODE => other::<LeaveConsumerGroupRequest>(bytes),
        SYNC_CONSUMER_GROUP_CODE => other::<SyncConsumerGroupRequest>(bytes),
        _ => Err("a retired command".into()),
    }
}
