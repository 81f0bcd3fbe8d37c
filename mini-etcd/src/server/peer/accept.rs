//! Receives messages from members, one task per connection.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use anatomy_proto::etcdserverpb::InternalRaftRequest;
use anatomy_proto::raftpb::{self, Entry, EntryType, MessageType};
use harness_env::tasks::Executor;
use harness_env::{Listener, Stream, Tasks};
use hyper::rt::Executor as _;
use prost::Message;
use tokio::io::{AsyncRead, BufReader};
use tokio::time::{Instant, sleep, timeout};

use super::dial::IDLE_MAX;
use super::wire::{self, Content, Frame, HandshakeResult, Hello, Welcome};
use crate::raft::Storage as _;
use crate::server::endpoint::Endpoint;
use crate::server::input::Input;
use crate::server::shared::Shared;
use crate::server::slots::{Slot, Slots};
use crate::server::state::State;
use crate::server::{apply, entry};

/// Accepts connections from members.
pub(crate) async fn run(
    shared: Arc<Shared>,
    listener: Box<dyn Listener>,
    slots: Arc<Slots>,
    tasks: Tasks,
) {
    loop {
        match listener.accept().await {
            Ok(stream) => {
                let Some(mut slot) = slots.take().await else { continue };
                let (shared, answering) = (shared.clone(), tasks.executor());
                tasks.spawn(async move {
                    let error = serve(&shared, stream, &mut slot, answering).await.err();
                    tracing::debug!(
                        kind = "etcd.peer.closed",
                        ?error,
                        "a member closed its connection"
                    );
                });
            }
            Err(error) => {
                tracing::debug!(kind = "etcd.peer.accept", %error, "cannot accept a connection");
                sleep(std::time::Duration::from_millis(100)).await;
            }
        }
    }
}

async fn serve(
    shared: &Arc<Shared>,
    stream: Box<dyn Stream>,
    slot: &mut Slot,
    answering: Executor,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let hello = slot.first_message(within(wire::read_hello(&mut stream))).await;
    let hello = hello.ok_or(io::ErrorKind::ConnectionAborted)??;
    let welcome = welcome(shared, &hello);
    within(wire::write(&mut stream, &welcome)).await?;
    if welcome.verdict() != HandshakeResult::Welcome || hello.from == 0 {
        return Ok(());
    }
    learn_sender_address(shared, &hello);
    let received = receive(shared, hello.from, &mut stream, answering).await;
    if received.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::TimedOut) {
        shared.transport.reconnect_after_silence(hello.from);
    }
    received
}

fn welcome(shared: &Shared, hello: &Hello) -> Welcome {
    let is_bootstrapped = hello.is_new && has_taken_part(shared, hello.from);
    let state = shared.state();
    let members = &state.membership;
    let verdict = match hello {
        // Before the comparison of the clusters: the ids differ if the sender lists other members
        // than the first ones.
        _ if is_bootstrapped => HandshakeResult::Bootstrapped,
        _ if hello.cluster != 0 && hello.cluster != members.id => HandshakeResult::OtherCluster,
        _ if hello.to != 0 && hello.to != shared.id => HandshakeResult::OtherMember,
        // An unknown member is welcome: its addition may not be applied here yet.
        _ if members.removed.contains(&hello.from) => HandshakeResult::Removed,
        _ => HandshakeResult::Welcome,
    };
    let joining = hello.from == 0 && verdict == HandshakeResult::Welcome;
    Welcome {
        verdict: verdict.into(),
        cluster: members.id,
        members: if joining { members.list() } else { Vec::new() },
    }
}

/// Connects to the sender if its address is not known. A member that has fallen behind does not
/// know members that were added later, or their new addresses. One of them may lead, and without a
/// connection it would never get a response (etcd 3.2 rafthttp/http.go, `streamHandler`:
/// `AddRemote`; there responses to a known member use a stream that this member dialled).
fn learn_sender_address(shared: &Shared, hello: &Hello) {
    let state = shared.state();
    let (cluster, removed) = (state.membership.id, &state.membership.removed);
    if hello.cluster == cluster
        && !removed.contains(&hello.from)
        && let Some(addr) = Endpoint::parse(&hello.url)
    {
        shared.transport.connect_if_absent(hello.from, addr);
    }
}

async fn receive(
    shared: &Arc<Shared>,
    from: u64,
    stream: &mut (impl AsyncRead + Unpin),
    answering: Executor,
) -> io::Result<()> {
    let mut is_noted = false;
    // Postponing a timer is cheaper than starting one for each message.
    let mut silence = pin!(sleep(IDLE_MAX));
    loop {
        silence.as_mut().reset(Instant::now() + IDLE_MAX);
        let frame: Frame = tokio::select! {
            biased;
            frame = wire::read(stream) => frame?,
            () = &mut silence => return Err(io::ErrorKind::TimedOut.into()),
        };
        if shared.state().membership.removed.contains(&from) {
            return Err(io::Error::other("the member was removed"));
        }
        match frame.content {
            Some(Content::Raft(message)) => {
                // A follower forwards messages to the leader with their original sender, or, for a
                // transfer, with the target as the sender.
                let is_passed_on = matches!(
                    message.r#type(),
                    MessageType::MsgProp
                        | MessageType::MsgReadIndex
                        | MessageType::MsgTransferLeader
                );
                if (message.from != from && !is_passed_on) || message.to != shared.id {
                    let what = format!(
                        "{from:x} sends a message from {:x} to {:x}",
                        message.from, message.to
                    );
                    return Err(io::Error::new(io::ErrorKind::InvalidData, what));
                }
                if !is_readable(&message) {
                    tracing::warn!(
                        kind = "etcd.peer.unreadable",
                        "dropped a proposal or snapshot of member {from:x} that does not decode"
                    );
                    continue;
                }
                if !is_noted {
                    is_noted = note_participant(shared, from, message.r#type());
                }
                // The node's queue is closed only when the member stops.
                drop(shared.inputs.send(Input::Message(message)).await);
            }
            Some(Content::Question(question)) => {
                if let Some(answer) = shared.answer_now(&question) {
                    shared.transport.send_frame(from, &Frame::answer(answer));
                    continue;
                }
                let shared = shared.clone();
                answering.execute(async move {
                    let answer = shared.answer(&question).await;
                    shared.transport.send_frame(from, &Frame::answer(answer));
                });
            }
            Some(Content::Answer(answer)) => shared.pending_requests.answered(answer),
            None => {}
        }
    }
}

/// Whether this member could read what it would store for a message. The entries that a leader
/// appends are not checked: logs must be equal, and all members skip an entry that does not decode.
fn is_readable(message: &raftpb::Message) -> bool {
    match (message.r#type(), &message.snapshot) {
        (MessageType::MsgProp, _) => message.entries.iter().all(entry::is_readable),
        (MessageType::MsgSnap, Some(snapshot)) => State::is_encoded_in(&snapshot.data),
        _ => true,
    }
}

async fn within<T>(io: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(IDLE_MAX, io).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// Whether a member has taken part in Raft or was removed, as far as this member knows.
fn has_taken_part(shared: &Shared, member: u64) -> bool {
    let publishes = |entry: Entry| publisher(entry) == Some(member);
    let (first, last) = (shared.log.first_index(), shared.log.last_index());
    let log = || shared.log.entries(first, last + 1, u64::MAX).unwrap_or_default();
    let is_known = {
        let members = &shared.state().membership;
        members.has_started(member) || members.removed.contains(&member)
    };
    is_known
        || shared.transport.admission().is_participant(member)
        || log().into_iter().any(publishes)
}

/// Records that a member took part in Raft, and returns whether this message implies it: the
/// sender has saved a term before every message except those of a pre-vote.
fn note_participant(shared: &Shared, member: u64, message: MessageType) -> bool {
    let is_pre_vote = matches!(message, MessageType::MsgPreVote | MessageType::MsgPreVoteResp);
    if !is_pre_vote {
        shared.transport.admission().add_participant(member);
    }
    !is_pre_vote
}

/// Returns the member that publishes its name with an entry, which may not be committed.
fn publisher(entry: Entry) -> Option<u64> {
    if entry.r#type() != EntryType::EntryNormal {
        return None;
    }
    let request = InternalRaftRequest::decode(entry.data).ok()?;
    apply::published_member(&request.v2?)
}
