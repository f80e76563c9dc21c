//! Where a node listens: on 127.0.0.1, or on a test host of tests/support/network.py.

use std::ffi::c_int;
use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;

use tokio::net::TcpSocket;

unsafe extern "C" {
    safe fn setns(descriptor: c_int, kind: c_int) -> c_int;
}

fn enter(namespace: &File) {
    assert_eq!(setns(namespace.as_raw_fd(), 0), 0, "setns");
}

pub struct Host {
    pub ip: Ipv4Addr,
    namespace: Option<File>,
}

impl Default for Host {
    fn default() -> Self {
        Self { ip: Ipv4Addr::LOCALHOST, namespace: None }
    }
}

impl Host {
    /// `IP`, or `IP@PATH` with the path of a network namespace.
    pub fn parse(text: &str) -> Self {
        let mut parts = text.split('@');
        let ip = parts.next().and_then(|ip| ip.parse().ok()).expect("an IP address");
        Self { ip, namespace: parts.next().map(|path| File::open(path).expect("a namespace")) }
    }

    /// A socket stays in the namespace in which it was created.
    fn socket(&self) -> std::io::Result<TcpSocket> {
        let Some(namespace) = &self.namespace else { return TcpSocket::new_v4() };
        let own = File::open("/proc/thread-self/ns/net")?;

        enter(namespace);
        let socket = TcpSocket::new_v4();
        enter(&own);
        socket
    }

    /// A socket that is bound but does not listen reserves the port of a stopped node.
    pub fn bind(&self, port: u16) -> TcpSocket {
        let socket = self.socket().expect("a socket");
        socket.set_reuseaddr(true).expect("SO_REUSEADDR");
        socket.bind((self.ip, port).into()).expect("a free port");
        socket
    }
}
