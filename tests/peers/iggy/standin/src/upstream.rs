//! Connections to our listener, which holds the data.
//!
//! The listener binds a session to one connection, so each session has one `Link` for all nodes. A link
//! numbers its requests itself: only the stand-in recognizes repeated requests.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::rc::{Rc, Weak};

use bytemuck::checked::pod_read_unaligned;
use bytes::Bytes;
use iggy::prelude::IggyError;
use iggy_binary_protocol::codes::{GET_TOPIC_CODE, LOGIN_REGISTER_CODE};
use iggy_binary_protocol::requests::topics::GetTopicRequest;
use iggy_binary_protocol::requests::users::login_register::{BindSecret, LoginRegisterRequest};
use iggy_binary_protocol::responses::topics::GetTopicResponse;
use iggy_binary_protocol::responses::users::LoginRegisterResponse;
use iggy_binary_protocol::{
    ClientVersionInfo, Command, IGGY_PROTOCOL_VERSION, ReplyHeader, RequestHeader, WireDecode, WireEncode,
    WireIdentifier, WireName,
};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::spawn_local;

use crate::frame::{Failure, Frame, Outcome, Reply};
use crate::history;

pub struct Link {
    session: u64,
    pub lost: Cell<bool>,
    client: u128,
    last_number: Cell<u64>,
    out: mpsc::UnboundedSender<Frame>,
    waiting: RefCell<HashMap<u64, oneshot::Sender<Reply>>>,
}

async fn next_reply(socket: &mut OwnedReadHalf) -> Outcome {
    let frame = Frame::read(socket, usize::MAX).await.map_err(|_| Failure::Disconnect)?;
    if frame.head[std::mem::offset_of!(ReplyHeader, command)] == Command::Eviction as u8 {
        return Err(Failure::Eviction(Box::new(pod_read_unaligned(&frame.head))));
    }

    let mut header: ReplyHeader = pod_read_unaligned(&frame.head);
    history::follow(header.commit);
    for op in [&mut header.op, &mut header.commit].into_iter().filter(|op| **op != 0) {
        *op = history::newest();
    }
    Ok(Reply { header, body: frame.body })
}

fn without_status(reply: Reply) -> Outcome {
    if reply.header.status == 0 { Ok(reply) } else { Err(Failure::Status(reply.header.status)) }
}

async fn deliver(link: Weak<Link>, mut socket: OwnedReadHalf) {
    while let (Ok(reply), Some(link)) = (next_reply(&mut socket).await, link.upgrade()) {
        let caller = link.waiting.borrow_mut().remove(&reply.header.request).expect("a request");
        let _ = caller.send(reply);
    }

    if let Some(link) = link.upgrade() {
        link.lost.set(true);
        link.waiting.borrow_mut().clear();
    }
}

impl Link {
    /// Connects, and sends a login. The connection closes when the link is dropped.
    pub async fn open(address: &str, login: &RequestHeader, body: Bytes) -> Outcome<(Rc<Self>, Reply)> {
        let socket = TcpStream::connect(address).await.map_err(|_| Failure::Disconnect)?;
        let _ = socket.set_nodelay(true);
        let (mut reader, mut writer) = socket.into_split();
        Frame::new(login, body).write(&mut writer).await.map_err(|_| Failure::Disconnect)?;
        let reply = without_status(next_reply(&mut reader).await?)?;

        let (out, mut frames) = mpsc::unbounded_channel::<Frame>();
        let link = Rc::new(Self {
            session: LoginRegisterResponse::decode_from(&reply.body[4..]).expect("a session").session,
            lost: Cell::new(false),
            client: login.client,
            last_number: Cell::new(0),
            out,
            waiting: RefCell::default(),
        });
        spawn_local(deliver(Rc::downgrade(&link), reader));
        spawn_local(async move {
            while let Some(frame) = frames.recv().await {
                let _ = frame.write(&mut writer).await;
            }
        });
        Ok((link, reply))
    }

    pub async fn open_as_new_client(address: &str, body: Bytes) -> Outcome<(Rc<Self>, Reply)> {
        let client = u128::from(RandomState::new().hash_one(0)) | 1;
        let header = RequestHeader::for_request(LOGIN_REGISTER_CODE, client, 0, 0, &[]).expect("a header");
        Self::open(address, &header, body).await
    }

    /// Passes a client's request on. The reply has the client's number.
    pub async fn forward(&self, header: &RequestHeader, body: Bytes) -> Outcome {
        if self.lost.get() {
            return Err(Failure::Disconnect);
        }

        let request = self.last_number.get() + 1;
        let (caller, reply) = oneshot::channel();
        self.last_number.set(request);
        self.waiting.borrow_mut().insert(request, caller);
        let own = RequestHeader { request, client: self.client, session: self.session, ..*header };
        let _ = self.out.send(Frame::new(&own, body));

        let mut reply = reply.await.map_err(|_| Failure::Disconnect)?;
        reply.header.request = header.request;
        without_status(reply)
    }

    /// A request of the stand-in itself.
    pub async fn ask(&self, code: u32, body: Bytes) -> Outcome {
        let header = RequestHeader::for_request(code, self.client, 1, self.session, &body).expect("a header");
        self.forward(&header, body).await
    }
}

/// The stand-in's own session. It reads what a server knows regardless of a client's permissions.
pub struct Root {
    pub address: String,
    login: Bytes,
    link: Mutex<Option<Rc<Link>>>,
}

impl Root {
    pub fn new(address: &str, user: &str, password: &str) -> Self {
        let name = |text| WireName::new(text).expect("a name of 1 to 255 bytes");
        let login = LoginRegisterRequest {
            version_info: ClientVersionInfo {
                protocol_version: IGGY_PROTOCOL_VERSION,
                sdk_name: name("standin"),
                sdk_version: name("1"),
            },
            bind_secret: BindSecret::new(Box::new([1; 32])),
            username: name(user),
            password: password.into(),
            client_context: None,
        };
        Self { address: address.to_owned(), login: login.to_bytes(), link: Mutex::default() }
    }

    /// Logs in again after a restart of the listener.
    pub async fn link(&self) -> Outcome<Rc<Link>> {
        let mut link = self.link.lock().await;
        if let Some(link) = link.as_ref().filter(|link| !link.lost.get()) {
            return Ok(link.clone());
        }

        Ok(link.insert(Link::open_as_new_client(&self.address, self.login.clone()).await?.0).clone())
    }

    pub async fn topic(&self, stream: &WireIdentifier, topic: &WireIdentifier) -> Outcome<GetTopicResponse> {
        let request = GetTopicRequest { stream_id: stream.clone(), topic_id: topic.clone() };
        let reply = self.link().await?.ask(GET_TOPIC_CODE, request.to_bytes()).await?;
        if reply.body.is_empty() {
            return Err(IggyError::TopicIdNotFound(Default::default(), Default::default()).into());
        }
        Ok(reply.decode())
    }
}
