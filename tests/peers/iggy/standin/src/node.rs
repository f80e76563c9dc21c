//! The sockets of a node. Each request runs in a task of its own, which outlives the connection.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::io;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Notify, OwnedMutexGuard, mpsc};
use tokio::task::spawn_local;

use crate::cluster::Health;
use crate::dispatch;
use crate::frame::Frame;
use crate::sessions::Session;
use crate::world::World;

/// The server's setting `message_bus.max_message_size`.
const FRAME_BYTES_MAX: usize = 64 << 20;

pub struct Connection {
    pub place: usize,
    pub session: RefCell<Weak<Session>>,
    /// The numbers of the deferred requests that have not been cancelled.
    pub deferred: RefCell<HashSet<u64>>,
    pub cancelled: Notify,
    /// `None` closes the connection.
    pub out: mpsc::UnboundedSender<Option<Frame>>,
    /// A change of metadata, a login or a logout holds it until its reply. All later frames except pings
    /// wait for it (core/server/src/dispatch/mod.rs, `ClientDrain`).
    pub metadata_lane: Arc<Mutex<()>>,
    turns: RefCell<HashMap<Vec<u8>, Arc<Mutex<()>>>>,
}

impl Connection {
    /// Requests of a connection about the same subject run one after the other (core/server/src/dispatch,
    /// `progress_key`).
    pub async fn turn(&self, subject: &[u8]) -> OwnedMutexGuard<()> {
        let queue = self.turns.borrow_mut().entry(subject.to_vec()).or_default().clone();
        queue.lock_owned().await
    }
}

/// Does nothing if the node already listens.
pub fn listen(world: &'static World, place: usize) {
    let node = &mut world.cluster.borrow_mut().nodes[place];
    node.acceptor.get_or_insert_with(|| {
        let listener = node.host.bind(node.port).listen(1024).expect("a reserved port");
        spawn_local(async move {
            loop {
                let (socket, _) = listener.accept().await.expect("a connection");
                let cuts = world.cluster.borrow().nodes[place].cuts;
                spawn_local(accept(world, place, cuts, socket));
            }
        })
    });
}

pub async fn stop_listening(world: &World, place: usize) {
    let acceptor = world.cluster.borrow_mut().nodes[place].acceptor.take();
    if let Some(acceptor) = acceptor {
        acceptor.abort();
        let _ = acceptor.await;
    }
}

async fn running(world: &World, place: usize) {
    world.until(|| world.cluster.borrow().nodes[place].health == Health::Up).await;
}

async fn read(world: &'static World, connection: &Rc<Connection>, mut socket: impl AsyncRead + Unpin) {
    loop {
        match Frame::read(&mut socket, FRAME_BYTES_MAX).await {
            Ok(frame) => {
                running(world, connection.place).await;
                spawn_local(dispatch::serve(world, connection.clone(), frame));
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return world.count_invalid(error.to_string());
            }
            Err(_) => return,
        }
    }
}

async fn write(
    world: &World,
    place: usize,
    mut frames: mpsc::UnboundedReceiver<Option<Frame>>,
    mut socket: impl AsyncWrite + Unpin,
) {
    while let Some(Some(frame)) = frames.recv().await {
        running(world, place).await;
        if frame.write(&mut socket).await.is_err() || socket.flush().await.is_err() {
            return;
        }
    }
}

async fn accept(world: &'static World, place: usize, cuts: u64, socket: TcpStream) {
    let _ = socket.set_nodelay(true);
    let Some(tls) = world.tls.borrow().clone() else { return serve(world, place, cuts, socket).await };

    running(world, place).await;
    if let Ok(socket) = tls.accept(socket).await {
        serve(world, place, cuts, socket).await;
    }
}

async fn serve(world: &'static World, place: usize, cuts: u64, socket: impl AsyncRead + AsyncWrite) {
    let (reader, writer) = tokio::io::split(socket);
    let (out, frames) = mpsc::unbounded_channel();
    let connection = Rc::new(Connection {
        place,
        session: RefCell::default(),
        deferred: RefCell::default(),
        cancelled: Notify::new(),
        out,
        metadata_lane: Arc::default(),
        turns: RefCell::default(),
    });

    tokio::select! {
        biased;
        () = world.until(|| world.cluster.borrow().nodes[place].cuts != cuts) => {}
        () = write(world, place, frames, writer) => {}
        () = read(world, &connection, reader) => {}
    }
    connection.cancelled.notify_waiters();
}
