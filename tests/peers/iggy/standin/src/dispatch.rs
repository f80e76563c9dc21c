//! From a frame to its handler, and from the outcome to a frame (core/server/src/dispatch/mod.rs).

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use iggy::prelude::IggyError;
use iggy_binary_protocol::codes::*;
use iggy_binary_protocol::{EvictionReason, Operation, ReplyHeader, RequestHeader, WireEncode};
use tokio::sync::OwnedMutexGuard;

use crate::decode::{self, Body};
use crate::frame::{Failure, Frame, Outcome, Reply};
use crate::node::Connection;
use crate::sessions::{self, Session};
use crate::world::{Fault, World};
use crate::{fetch, history, isolation, metadata, polls, waits, writes};

/// A valid request on a connection with a session.
pub struct Call<'a> {
    pub world: &'a World,
    pub connection: &'a Connection,
    pub session: &'a Session,
    pub header: &'a RequestHeader,
    pub bytes: Bytes,
    /// Of a change of metadata, until it is answered.
    lane: RefCell<Option<OwnedMutexGuard<()>>>,
}

impl Call<'_> {
    pub async fn forward(&self) -> Outcome {
        self.forward_as(self.bytes.clone()).await
    }

    pub async fn forward_as(&self, body: Bytes) -> Outcome {
        self.session.link.forward(self.header, body).await
    }

    pub fn reply(&self, body: Bytes) -> Outcome {
        let mut reply = Reply::to(self.header, body);
        reply.header.commit = history::newest();
        Ok(reply)
    }
}

fn refusal(world: &World, header: &RequestHeader, status: u32) -> Frame {
    world.count_refusal(status);
    let reply = Reply::to(header, Bytes::new());
    Frame::new(&ReplyHeader { status, ..reply.header }, reply.body)
}

/// Answers a change of metadata that continues. Its outcome is not sent.
pub fn answer_early(call: &Call<'_>, status: u32) {
    let _ = call.connection.out.send(Some(refusal(call.world, call.header, status)));
    call.lane.take().expect("a change that was not answered");
}

/// A node refuses a request to a partition at once if it lacks the operation (dispatch/partition.rs). Reads of
/// metadata wait for it (dispatch/reads.rs, `read_needs_metadata_frontier`). Other requests ignore it.
async fn check_frontier(call: &Call<'_>, code: u32, body: &Body) -> Result<(), IggyError> {
    const EXEMPT: [u32; 4] =
        [PING_CODE, DESCRIBE_OPTIONS_CODE, GET_CLUSTER_METADATA_CODE, CANCEL_DEFERRED_REQUEST_CODE];
    let (op, place) = (call.header.minimum_metadata_op, call.connection.place);

    if body.is_for_a_partition() {
        if op > history::newest() || !call.world.cluster.borrow_mut().frontier(place).admits(op) {
            return Err(IggyError::TransientNotAccepted);
        }
    } else if call.header.operation == Operation::NonReplicated && !EXEMPT.contains(&code) {
        history::reach(op).await?;
    }

    call.world.cluster.borrow_mut().frontier(place).reach(op);
    Ok(())
}

async fn with_session(call: &Call<'_>, code: u32, body: Body) -> Outcome {
    check_frontier(call, code, &body).await?;

    match (body, code) {
        (Body::Send(target, producer), _) => writes::send(call, &target, producer).await,
        (Body::StoreOffset(request), _) => writes::store_offset(call, request).await,
        (Body::DeleteOffset(request), _) => writes::delete_offset(call, &request).await,
        (Body::GetOffset(request), _) => polls::get_offset(call, &request).await,
        (Body::Poll(request), _) => polls::poll(call, request).await,
        (Body::DeferredPoll(request), _) => polls::deferred_poll(call, request).await,
        (Body::Fetch(request), _) => fetch::fetch(call, &request).await,
        (Body::Route(request), _) => metadata::route(call, &request).await,
        (_, CANCEL_DEFERRED_REQUEST_CODE) => waits::cancel(call),
        (_, GET_CLUSTER_METADATA_CODE) => {
            call.reply(call.world.cluster.borrow().roster(call.connection.place).to_bytes())
        }
        (_, GET_STREAM_CODE) => metadata::stream(call).await,
        (_, GET_TOPIC_CODE) => metadata::topic(call).await,
        (_, GET_TOPICS_CODE) => metadata::topics(call).await,
        (_, DESCRIBE_OPTIONS_CODE) => metadata::options(call).await,
        (_, LOGOUT_USER_CODE) => sessions::log_out(call).await,
        _ if call.header.operation == Operation::NonReplicated => call.forward().await,
        (body, _) => metadata::change(call, body).await,
    }
}

async fn execute(world: &World, connection: &Connection, header: &RequestHeader, bytes: Bytes) -> Outcome {
    let invalid = |reason| {
        world.count_invalid(reason);
        IggyError::InvalidCommand
    };
    let command = decode::command(header).map_err(|error| invalid(error.to_string()))?;
    let body = decode::body(command.code, &bytes).map_err(|e| invalid(format!("{}: {e}", command.name)))?;
    if let Body::OtherVersion = body {
        return Err(sessions::other_version(header));
    }

    *world.counters.borrow_mut().requests.entry(command.name).or_default() += 1;
    let lane = if command.code == PING_CODE {
        None
    } else {
        Some(connection.metadata_lane.clone().lock_owned().await)
    };
    let is_for_a_partition = body.is_for_a_partition();
    let is_change = header.operation != Operation::NonReplicated && !is_for_a_partition;
    let lane = lane.filter(|_| is_change);

    if header.operation != Operation::NonReplicated {
        isolation::reach_peers(world, connection.place).await?;
    }

    let fault = world.take_fault(command.name);
    if let Some(Fault::Refuse(status)) = fault {
        return Err(Failure::Status(status));
    }

    let outcome = match (body, sessions::renew(connection)) {
        (Body::Login(secret), _) => sessions::log_in(world, connection, header, bytes, secret).await,
        (Body::Bind(request), _) => sessions::bind(world, connection, header, &request).await,
        (body, Some(session)) => {
            let call = Call { world, connection, session: &session, header, bytes, lane: RefCell::new(lane) };
            let outcome = with_session(&call, command.code, body).await;
            if is_change && call.lane.borrow().is_none() { Err(Failure::Silence) } else { outcome }
        }
        _ if command.code == PING_CODE => Ok(Reply::to(header, Bytes::new())),
        _ if header.operation == Operation::NonReplicated => Err(IggyError::Unauthenticated.into()),
        _ => Err(Failure::eviction(header, EvictionReason::NoSession)),
    };
    match fault {
        _ if is_for_a_partition && isolation::is_deposed(world, connection.place) => Err(Failure::Silence),
        Some(Fault::Unknown) => Err(IggyError::TransientNotCommitted.into()),
        Some(Fault::Lost) => Err(Failure::Disconnect),
        _ => outcome,
    }
}

pub async fn serve(world: &World, connection: Rc<Connection>, frame: Frame) {
    let header = match decode::header(&frame.head) {
        Ok(header) => header,
        Err(error) => return world.count_invalid(format!("header: {error}")),
    };

    let frame = match execute(world, &connection, &header, frame.body).await {
        Ok(reply) => Some(Frame::new(&reply.header, reply.body)),
        Err(Failure::Status(status)) => Some(refusal(world, &header, status)),
        Err(Failure::Eviction(eviction)) => Some(Frame::new(&*eviction, Bytes::new())),
        Err(Failure::Disconnect) => None,
        Err(Failure::Silence) => return,
    };
    let _ = connection.out.send(frame);
}
