//! Frames on a socket, and the replies that the stand-in makes itself.

use std::io;

use bytemuck::NoUninit;
use bytes::{Buf, BufMut, Bytes};
use iggy::prelude::IggyError;
use iggy_binary_protocol::{
    Command, EvictionHeader, EvictionReason, HEADER_SIZE, ReplyHeader, RequestHeader, SIZE_FIELD_OFFSET,
    WireDecode, result_code,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const SIZE_FIELD: std::ops::Range<usize> = SIZE_FIELD_OFFSET..SIZE_FIELD_OFFSET + 4;

pub struct Frame {
    pub head: [u8; HEADER_SIZE],
    pub body: Bytes,
}

impl Frame {
    /// Sets the size in the header.
    pub fn new(header: &impl NoUninit, body: Bytes) -> Self {
        let mut head: [u8; HEADER_SIZE] = bytemuck::bytes_of(header).try_into().expect("a header");
        head[SIZE_FIELD].copy_from_slice(&((HEADER_SIZE + body.len()) as u32).to_le_bytes());
        Self { head, body }
    }

    /// `InvalidData`: the size is out of range.
    pub async fn read(socket: &mut (impl AsyncRead + Unpin), bytes_max: usize) -> io::Result<Self> {
        let mut head = [0; HEADER_SIZE];
        socket.read_exact(&mut head).await?;
        let size = (&head[SIZE_FIELD]).get_u32_le() as usize;
        if !(HEADER_SIZE..=bytes_max).contains(&size) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("a frame of {size} bytes")));
        }

        let mut body = Vec::with_capacity(size - HEADER_SIZE).limit(size - HEADER_SIZE);
        while body.has_remaining_mut() {
            if socket.read_buf(&mut body).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(Self { head, body: body.into_inner().into() })
    }

    pub async fn write(self, socket: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        socket.write_all_buf(&mut Buf::chain(&self.head[..], self.body)).await
    }
}

/// A reply with status 0.
#[derive(Clone)]
pub struct Reply {
    pub header: ReplyHeader,
    pub body: Bytes,
}

impl Reply {
    /// A reply that proves no commit. Its field `client` is not the client's id (`ReplyHeader::echoing`).
    pub fn to(request: &RequestHeader, body: Bytes) -> Self {
        let header = ReplyHeader {
            command: Command::Reply,
            client: 1,
            request_checksum: request.request_checksum,
            timestamp: request.timestamp,
            request: request.request,
            operation: request.operation,
            partition_incarnation: request.partition_incarnation,
            ..ReplyHeader::default()
        };
        Self { header, body }
    }

    pub fn decode<T: WireDecode>(&self) -> T {
        T::decode_from(&self.body).expect("Apache's crate decodes the listener's reply")
    }

    /// For operations with a result section.
    pub fn succeeded(&self) -> bool {
        result_code(&self.body) == Some(0)
    }
}

/// Every other end of a request.
#[derive(Debug)]
pub enum Failure {
    Status(u32),
    Eviction(Box<EvictionHeader>),
    Silence,
    Disconnect,
}

impl Failure {
    pub fn eviction(request: &RequestHeader, reason: EvictionReason) -> Self {
        Self::Eviction(Box::new(EvictionHeader::new(0, 0, 0, request.client, reason)))
    }
}

impl From<IggyError> for Failure {
    fn from(error: IggyError) -> Self {
        Self::Status(error.as_code())
    }
}

pub type Outcome<T = Reply> = Result<T, Failure>;
