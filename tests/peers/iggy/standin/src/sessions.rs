//! A session belongs to the cluster. It can be bound on connections to all nodes, and survives them
//! (core/server/README.md; core/server/src/session_manager.rs).

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use iggy::prelude::IggyError;
use iggy_binary_protocol::codes::LOGOUT_USER_CODE;
use iggy_binary_protocol::requests::system::BindSessionRequest;
use iggy_binary_protocol::requests::users::login_register::BindSecret;
use iggy_binary_protocol::responses::users::LoginRegisterResponse;
use iggy_binary_protocol::{
    EvictionHeader, EvictionReason, IGGY_PROTOCOL_VERSION, IGGY_PROTOCOL_VERSION_MIN, REJECTION_SECTION_LEN,
    RequestHeader, WireDecode, WireEncode, write_rejection_section,
};
use secrecy::ExposeSecret;

use crate::dispatch::Call;
use crate::frame::{Failure, Outcome, Reply};
use crate::history;
use crate::lane::{Lane, Plane};
use crate::node::Connection;
use crate::reads::Budget;
use crate::upstream::Link;
use crate::world::World;

/// A session ends after this time without a request: 1.2 times the server's `heartbeat.interval`.
pub const LEASE: Duration = Duration::from_secs(36);

/// The server's setting `clients_table_max`.
const PLACES: usize = 8192;

/// An ended session keeps its place and its client id until all partitions have retired it
/// (core/server/src/consumer_group/liveness.rs).
pub struct Table {
    pub places: Cell<usize>,
    /// Client ids.
    pub unretired: RefCell<HashSet<u128>>,
    pub is_retirement_held: Cell<bool>,
}

impl Default for Table {
    fn default() -> Self {
        Self { places: PLACES.into(), unretired: RefCell::default(), is_retirement_held: false.into() }
    }
}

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
    /// Its session number is the metadata operation of the first login.
    login: LoginRegisterResponse,
    /// The field of the first reply, from which a gateway derives its topic ids.
    cluster: u128,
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
fn attach(
    world: &World,
    connection: &Connection,
    session: &Rc<Session>,
    secret: &BindSecret,
) -> Result<(), IggyError> {
    if !session.is_alive() || session.secret.expose_secret() != secret.expose_secret() {
        return Err(IggyError::Unauthenticated);
    }
    if renew(connection).is_some_and(|bound| !Rc::ptr_eq(&bound, session)) {
        return Err(IggyError::AlreadyAuthenticated);
    }

    session.heard.set(Instant::now());
    connection.session.replace(Rc::downgrade(session));
    world.cluster.borrow_mut().frontier(connection.place).reach(u64::MAX);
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

fn login_of(reply: &Reply) -> LoginRegisterResponse {
    LoginRegisterResponse::decode_from(&reply.body[4..]).expect("a session")
}

/// The id of the user whose credentials these are. The listener checks them only for a new session.
async fn verify(world: &World, login: Bytes) -> Outcome<u32> {
    let (link, reply) = Link::open_as_new_client(&world.root.address, login).await?;
    link.ask(LOGOUT_USER_CODE, Bytes::new()).await?;
    Ok(login_of(&reply).user_id)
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

    let (link, reply) = opened?;
    let login = LoginRegisterResponse { session: history::advance(), ..login_of(&reply) };
    let session = Rc::new(Session {
        link,
        lanes: RefCell::default(),
        deferred: RefCell::default(),
        budgets: RefCell::default(),
        refused_deletion: Cell::new(None),
        secret,
        login,
        cluster: reply.header.cluster,
        heard: Cell::new(Instant::now()),
        ended: Cell::new(false),
    });
    world.sessions.borrow_mut().insert(header.client, Some(session.clone()));
    world.counters.borrow_mut().logins += 1;
    Ok(session)
}

/// A login with the client id, the secret and the user of a session gets that session. Its credentials are
/// checked first (core/consensus, `register_preflight`).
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

    let is_ended = || world.table.unretired.borrow().contains(&header.client);
    let is_full =
        || world.sessions.borrow().len() + world.table.unretired.borrow().len() >= world.table.places.get();
    let taken = || Failure::eviction(header, EvictionReason::SessionError);

    // A session that the listener has lost in a restart is unknown.
    end(world, |_| false);
    let known = world.sessions.borrow().get(&header.client).cloned();
    let session = match known {
        Some(Some(session)) if verify(world, bytes.clone()).await? == session.login.user_id => session,
        Some(Some(_)) => return Err(taken()),
        Some(None) => return Ok(postpone(world, header, &IggyError::TransientNotCommitted)),
        None if is_ended() => return verify(world, bytes).await.and(Err(taken())),
        None if is_full() => {
            verify(world, bytes).await?;
            return Ok(postpone(world, header, &IggyError::TransientNotAccepted));
        }
        None => register(world, header, bytes, secret.clone()).await?,
    };
    attach(world, connection, &session, &secret).map_err(|_| taken())?;

    // The body begins with an empty result section.
    let mut reply = Reply::to(header, [&[0; 4][..], &session.login.to_bytes()].concat().into());
    (reply.header.client, reply.header.op) = (header.client, session.login.session);
    reply.header.cluster = session.cluster;
    reply.header.commit = history::newest();
    Ok(reply)
}

/// A node answers from its own copy, so a binding needs no quorum (`complete_session_binding`).
pub async fn bind(
    world: &World,
    connection: &Connection,
    header: &RequestHeader,
    request: &BindSessionRequest,
) -> Outcome {
    let identity = request.identity;
    history::reach(identity.metadata_watermark.max(identity.session)).await?;

    let session = world.sessions.borrow().get(&identity.client_id).cloned().flatten();
    let session = session.filter(|session| [0, session.login.session].contains(&identity.session));
    let session = session.ok_or(IggyError::Unauthenticated)?;
    attach(world, connection, &session, &request.bind_secret)?;
    let mut reply = Reply::to(header, session.login.to_bytes());
    reply.header.commit = history::newest();
    Ok(reply)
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
    for (client, session) in sessions.iter() {
        if let Some(session) = session.as_ref().filter(|session| session.is_alive() && chosen(session)) {
            session.ended.set(true);
            world.table.unretired.borrow_mut().insert(*client);
            world.counters.borrow_mut().ended += 1;
        }
    }
    sessions.retain(|_, session| session.as_ref().is_none_or(|session| session.is_alive()));
}

pub async fn expire(world: &World) {
    loop {
        tokio::time::sleep(Duration::from_millis(200)).await;
        if world.cluster.borrow().commits_sessions() {
            if !world.table.is_retirement_held.get() {
                world.table.unretired.take();
            }
            end(world, |session| session.heard.get().elapsed() > world.lease.get());
        }
    }
}
