//! The protocol between members: `Hello` and `Welcome`, then `Frame`s, each with its length as
//! prefix (u32, big-endian). An empty frame is a keepalive.

use std::io;

use anatomy_proto::etcdserverpb::Member;
use anatomy_proto::raftpb;
use bytes::Bytes;
use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The maximum size of a frame. It holds a snapshot of a store at the default quota of 2 GiB.
pub(super) const FRAME_MAX: usize = 3 << 30;
/// The maximum size of the first message, which any process can send.
const HELLO_MAX: usize = 64 << 10;
/// The part of a frame that is allocated before it has arrived.
const READ_BYTES: usize = 64 << 10;

/// The first message of the dialling side.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Hello {
    /// The sender's cluster; 0 if it wants to join one.
    #[prost(uint64, tag = "1")]
    pub cluster: u64,
    /// The sender; 0 if it does not know its id yet.
    #[prost(uint64, tag = "2")]
    pub from: u64,
    /// The intended receiver; 0 for any member.
    #[prost(uint64, tag = "3")]
    pub to: u64,
    /// The sender's version.
    #[prost(string, tag = "4")]
    pub version: String,
    /// The sender's peer URL (rafthttp's header `X-PeerURLs`).
    #[prost(string, tag = "5")]
    pub url: String,
    /// Whether the sender has no data and has not taken part in Raft since it started.
    #[prost(bool, tag = "6")]
    pub is_new: bool,
}

/// The response of the accepting side.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Welcome {
    #[prost(enumeration = "HandshakeResult", tag = "1")]
    pub verdict: i32,
    /// The cluster.
    #[prost(uint64, tag = "2")]
    pub cluster: u64,
    /// Its members, if the sender wants to join.
    #[prost(message, repeated, tag = "3")]
    pub members: Vec<Member>,
}

/// The result of the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum HandshakeResult {
    /// The sender is accepted; frames can follow.
    Welcome = 0,
    /// The receiver belongs to another cluster.
    OtherCluster = 1,
    /// The receiver is another member of the cluster.
    OtherMember = 2,
    /// The sender was removed from the cluster (rafthttp: 410 Gone).
    Removed = 3,
    /// The sender has no data, but took part in the cluster before.
    Bootstrapped = 4,
}

/// One message.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Frame {
    #[prost(oneof = "Content", tags = "1, 2, 3")]
    pub content: Option<Content>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Content {
    #[prost(message, tag = "1")]
    Raft(raftpb::Message),
    #[prost(message, tag = "2")]
    Question(Question),
    #[prost(message, tag = "3")]
    Answer(Answer),
}

/// A request from a follower to the leader about a lease (etcd: an HTTP request to `/leases`), or
/// to promote a learner (`/members/promote/`).
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Question {
    /// The number of the request, chosen by the sender.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    #[prost(int64, tag = "2")]
    pub lease: i64,
    /// Whether to renew the lease, or only to look it up.
    #[prost(bool, tag = "3")]
    pub renew: bool,
    /// The learner to promote; 0 for a request about a lease.
    #[prost(uint64, tag = "4")]
    pub promote: u64,
}

/// The leader's response.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Answer {
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// Whether the lease exists, or the learner was promoted.
    #[prost(bool, tag = "2")]
    pub found: bool,
    /// Whether the responding member is the leader.
    #[prost(bool, tag = "3")]
    pub primary: bool,
    /// Seconds granted.
    #[prost(int64, tag = "4")]
    pub granted: i64,
    /// Seconds left.
    #[prost(int64, tag = "5")]
    pub remaining: i64,
    #[prost(bytes = "bytes", repeated, tag = "6")]
    pub keys: Vec<Bytes>,
    /// Why the learner was not promoted.
    #[prost(string, tag = "7")]
    pub refusal: String,
}

impl Frame {
    pub fn raft(message: raftpb::Message) -> Frame {
        Frame { content: Some(Content::Raft(message)) }
    }

    pub fn answer(answer: Answer) -> Frame {
        Frame { content: Some(Content::Answer(answer)) }
    }
}

/// Appends a message and its length to `out`.
pub(crate) fn encode(message: &impl Message, out: &mut Vec<u8>) {
    let length = u32::try_from(message.encoded_len()).expect("frames are bounded");
    out.extend_from_slice(&length.to_be_bytes());
    message.encode(out).expect("a vector grows");
}

/// Writes one message.
pub(crate) async fn write(
    to: &mut (impl AsyncWrite + Unpin),
    message: &impl Message,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    encode(message, &mut bytes);
    to.write_all(&bytes).await?;
    to.flush().await
}

/// Reads one message.
pub(crate) async fn read<M: Message + Default>(
    from: &mut (impl AsyncRead + Unpin),
) -> io::Result<M> {
    read_within(from, FRAME_MAX).await
}

/// Reads the first message of a connection.
pub(crate) async fn read_hello(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Hello> {
    read_within(from, HELLO_MAX).await
}

async fn read_within<M: Message + Default>(
    from: &mut (impl AsyncRead + Unpin),
    bytes_max: usize,
) -> io::Result<M> {
    let length = from.read_u32().await? as usize;
    if length > bytes_max {
        let what = format!("a frame of {length} bytes: at most {bytes_max} are expected");
        return Err(io::Error::new(io::ErrorKind::InvalidData, what));
    }
    // Grow with the received data: the announced length is not trusted.
    let mut bytes = Vec::new();
    while bytes.len() < length {
        let start = bytes.len();
        bytes.try_reserve(READ_BYTES.min(length - start))?;
        bytes.resize(length.min(start + READ_BYTES), 0);
        from.read_exact(&mut bytes[start..]).await?;
    }
    let invalid = |e: prost::DecodeError| io::Error::new(io::ErrorKind::InvalidData, e);
    M::decode(Bytes::from(bytes)).map_err(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frame_decodes_to_itself_and_an_empty_one_has_four_bytes() {
        let mut bytes = Vec::new();
        encode(&Frame::default(), &mut bytes);
        assert_eq!(bytes.len(), 4);
        let message = raftpb::Message { to: 1, from: 2, term: 3, ..raftpb::Message::default() };
        encode(&Frame::raft(message.clone()), &mut bytes);
        let mut from = &bytes[..];
        assert_eq!(read::<Frame>(&mut from).await.unwrap(), Frame::default());
        assert_eq!(read::<Frame>(&mut from).await.unwrap(), Frame::raft(message));
        let end = read::<Frame>(&mut from).await.unwrap_err();
        assert_eq!(end.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[tokio::test]
    async fn excessive_frame_length_is_rejected() {
        let mut from = &[0xff, 0xff, 0xff, 0xff, 0][..];
        let error = read::<Frame>(&mut from).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
