//! A session belongs to the cluster. It can be bound on connections to all nodes, and survives them
//! (core/server/README.md; core/server/src/session_manager.rs).

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use iggy::prelude::IggyError;
use iggy_binary_protocol::requests::system::BindSessionRequest;
use iggy_binary_protocol::requests::users::login_register::BindSecret;
use iggy_binary_protocol::{
    EvictionHeader, IGGY_PROTOCOL_VERSION, IGGY_PROTOCOL_VERSION_MIN, REJECTION_SECTION_LEN, RequestHeader,
    write_rejection_section,
};
use secrecy::ExposeSecret;

use crate::dispatch::Call;
use crate::frame::{Failure, Outcome, Reply};
use crate::lane::{Lane, Plane};
use crate::node::Connection;
use crate::reads::Budget;
use crate::upstream::{Link, METADATA_OP};
use crate::world::World;

/// A session ends after this time without a request: 1.2 times the server's `heartbeat.interval`.
pub const LEASE: Duration = Duration::from_secs(36);

pub struct Session {
    pub link: Rc<Link>,
    pub lanes: RefCell<HashMap<Plane, Lane>>,
    /// The number of deferred requests at each node.
    pub deferred: RefCell<HashMap<usize, usize>>,
    /// By node.
    pub budgets: RefCell<HashMap<usize, Budget>>,
    /// The number and the status of a deletion that the listener has refused after its intent.
    pub refused_deletion: Cell<Option<(u64, u32)>>,
    secret: BindSecret,
    login: Reply,
    heard: Cell<Instant>,
    ended: Cell<bool>,
}

impl Session {
    pub fn is_alive(&self) -> bool {
        !self.ended.get() && !self.link.lost.get()
    }
}

/// The session of a connection, with a new lease.
pub fn renew(connection: &Connection) -> Option<Rc<Session>> {
    let session = connection.session.borrow().upgrade().filter(|session| session.is_alive())?;
    session.heard.set(Instant::now());
    Some(session)
}

/// `bind_authenticated_connection`.
fn attach(connection: &Connection, session: &Rc<Session>, secret: &BindSecret) -> Result<(), IggyError> {
    if !session.is_alive() || session.secret.expose_secret() != secret.expose_secret() {
        return Err(IggyError::Unauthenticated);
    }
    if renew(connection).is_some_and(|bound| !Rc::ptr_eq(&bound, session)) {
        return Err(IggyError::AlreadyAuthenticated);
    }

    session.heard.set(Instant::now());
    connection.session.replace(Rc::downgrade(session));
    Ok(())
}

pub fn other_version(header: &RequestHeader) -> Failure {
    let (newest, oldest) = (IGGY_PROTOCOL_VERSION, IGGY_PROTOCOL_VERSION_MIN);
    Failure::Eviction(Box::new(EvictionHeader::incompatible_protocol(0, 0, 0, header.client, newest, oldest)))
}

/// A login that may be repeated has its error in the result section.
fn postpone(world: &World, header: &RequestHeader, error: &IggyError) -> Reply {
    let mut body = vec![0; REJECTION_SECTION_LEN];
    write_rejection_section(&mut body, error.as_code());
    world.count_refusal(error.as_code());
    Reply::to(header, body.into())
}

async fn register(
    world: &World,
    header: &RequestHeader,
    bytes: Bytes,
    secret: BindSecret,
) -> Outcome<Rc<Session>> {
    world.sessions.borrow_mut().insert(header.client, None);
    let opened = world.commits.run(Link::open(&world.root.address, header, bytes)).await;
    world.sessions.borrow_mut().remove(&header.client);

    let (link, login) = opened?;
    let session = Rc::new(Session {
        link,
        lanes: RefCell::default(),
        deferred: RefCell::default(),
        budgets: RefCell::default(),
        refused_deletion: Cell::new(None),
        secret,
        login,
        heard: Cell::new(Instant::now()),
        ended: Cell::new(false),
    });
    world.sessions.borrow_mut().insert(header.client, Some(session.clone()));
    world.counters.borrow_mut().logins += 1;
    Ok(session)
}

/// A repeated login gets the same session (core/consensus, `register_preflight`).
pub async fn log_in(
    world: &World,
    connection: &Connection,
    header: &RequestHeader,
    bytes: Bytes,
    secret: BindSecret,
) -> Outcome {
    if !world.cluster.borrow().commits_sessions() {
        return Ok(postpone(world, header, &IggyError::TransientNotAccepted));
    }

    let known = world.sessions.borrow().get(&header.client).cloned();
    let session = match known {
        Some(Some(session)) => session,
        Some(None) => return Ok(postpone(world, header, &IggyError::TransientNotCommitted)),
        None => register(world, header, bytes, secret.clone()).await?,
    };
    attach(connection, &session, &secret)?;

    let mut reply = session.login.clone();
    reply.header.request_checksum = header.request_checksum;
    Ok(reply)
}

/// A node answers from its own copy, so a binding needs no quorum (`complete_session_binding`).
pub fn bind(
    world: &World,
    connection: &Connection,
    header: &RequestHeader,
    request: &BindSessionRequest,
) -> Outcome {
    let identity = request.identity;
    if identity.metadata_watermark > METADATA_OP.get() {
        return Err(IggyError::TransientNotAccepted.into());
    }

    let session = world.sessions.borrow().get(&identity.client_id).cloned().flatten();
    let session = session.filter(|session| [0, session.link.session].contains(&identity.session));
    let session = session.ok_or(IggyError::Unauthenticated)?;
    attach(connection, &session, &request.bind_secret)?;
    Ok(Reply::to(header, session.login.body.slice(4..)))
}

pub async fn log_out(call: &Call<'_>) -> Outcome {
    if !call.world.cluster.borrow().commits_sessions() {
        return Err(IggyError::TransientNotAccepted.into());
    }

    end(call.world, |session| std::ptr::eq(session, call.session));
    call.world.counters.borrow_mut().logouts += 1;
    call.world.commits.run(call.forward()).await
}

pub fn end(world: &World, chosen: impl Fn(&Session) -> bool) {
    let mut sessions = world.sessions.borrow_mut();
    for session in sessions.values().flatten().filter(|session| chosen(session)) {
        session.ended.set(true);
    }
    sessions.retain(|_, session| session.as_ref().is_none_or(|session| session.is_alive()));
}

pub async fn expire(world: &World) {
    loop {
        tokio::time::sleep(Duration::from_millis(200)).await;
        if world.cluster.borrow().commits_sessions() {
            end(world, |session| session.heard.get().elapsed() > world.lease.get());
        }
    }
}
