//! The connections between members.
//!
//! etcd's rafthttp keeps two long-lived HTTP streams between each pair of members, and sends large
//! messages, or messages while a stream is down, in separate requests. This module models the
//! observable behaviour: one TCP connection for each direction, opened by the sender, with
//! rafthttp's limits (dial timeout, 5 s read timeout, a queue of 4,096 messages, 100 ms between
//! attempts). The protocol is not etcd's: a handshake, then length-prefixed messages, so that a
//! heartbeat needs one small write. Snapshots use the same connection.

pub(super) mod accept;
pub(super) mod admission;
pub(super) mod dial;
pub(super) mod join;
mod leader_requests;
mod link;
pub(super) mod pending;
pub(super) mod wire;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use anatomy_proto::raftpb::{Message, MessageType};
use harness_env::{Env, Lock, Task, Tasks};
use tokio::time::Instant;

use crate::server::endpoint::Endpoint;
use dial::IDLE_MAX;
use link::Link;
use wire::Frame;

/// The connections to all other members.
pub(super) struct Transport {
    env: Env,
    tasks: Tasks,
    local: dial::Local,
    peers: Lock<BTreeMap<u64, Peer>>,
}

struct Peer {
    addr: Endpoint,
    link: Arc<Link>,
    _task: Task,
}

/// A message that was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Undelivered {
    /// The receiver.
    pub to: u64,
    /// Whether it was a snapshot.
    pub snapshot: bool,
}

impl Transport {
    pub fn new(env: Env, local: dial::Local) -> Self {
        Transport { tasks: env.tasks(), env, local, peers: Lock::default() }
    }

    pub fn admission(&self) -> &admission::Admission {
        &self.local.admission
    }

    fn peers(&self) -> std::sync::MutexGuard<'_, BTreeMap<u64, Peer>> {
        self.peers.lock()
    }

    /// Connects to a member, or to its new address.
    pub fn add(&self, id: u64, addr: Endpoint) {
        let mut peers = self.peers();
        if id == self.local.id || peers.get(&id).is_some_and(|peer| peer.addr == addr) {
            return;
        }
        self.local.admission.expect(id);
        let link = Arc::new(Link::default());
        let dialler = dial::Dialler {
            env: self.env.clone(),
            local: self.local.clone(),
            to: id,
            addr: addr.clone(),
            link: link.clone(),
        };
        let task = self.tasks.spawn_owned(dialler.run());
        peers.insert(id, Peer { addr, link, _task: task });
    }

    /// Connects to a member at this address, unless there is a connection.
    pub fn connect_if_absent(&self, id: u64, addr: Endpoint) {
        if self.active_since(id).is_none() {
            self.add(id, addr);
        }
    }

    /// Closes the connection to a member.
    pub fn remove(&self, id: u64) {
        self.peers().remove(&id);
    }

    /// Closes the connections to all members for which `keep` returns false.
    pub fn retain(&self, keep: impl Fn(u64) -> bool) {
        self.peers().retain(|id, _| keep(*id));
    }

    /// Sends Raft messages. Returns those without a connection or space in the queue: Raft repeats
    /// them.
    pub fn send(&self, messages: Vec<Message>) -> Vec<Undelivered> {
        let peers = self.peers();
        let mut undelivered = Vec::new();
        let mut messages = messages.into_iter().peekable();
        while let Some(message) = messages.next() {
            let (to, snapshot) = (message.to, message.r#type() == MessageType::MsgSnap);
            let link = peers.get(&to).map(|peer| &peer.link);
            if !link.is_some_and(|link| link.push(&Frame::raft(message))) {
                undelivered.push(Undelivered { to, snapshot });
            }
            // Consecutive messages to one member need one system call.
            if let Some(link) = link.filter(|_| messages.peek().is_none_or(|next| next.to != to)) {
                link.flush();
            }
        }
        undelivered
    }

    /// Sends a frame to one member. Returns false without a connection or space in the queue.
    pub fn send_frame(&self, to: u64, frame: &Frame) -> bool {
        let peers = self.peers();
        let Some(link) = peers.get(&to).map(|peer| &peer.link) else { return false };
        let is_queued = link.push(frame);
        link.flush();
        is_queued
    }

    /// Opens the connection to a member again after [`IDLE_MAX`] without a message from it, unless
    /// the connection is newer than that.
    ///
    /// In rafthttp the reading side dials, so a read timeout closes both streams between two
    /// members. Here the writing side dials, and writes into a dead connection succeed for a long
    /// time: the kernel repeats them at growing intervals, up to two minutes after the network has
    /// recovered.
    pub fn reconnect_after_silence(&self, id: u64) {
        let peers = self.peers();
        let Some(link) = peers.get(&id).map(|peer| &peer.link) else { return };
        if link.since().is_some_and(|since| since.elapsed() >= IDLE_MAX) {
            link.fail(io::Error::other("the peer sends nothing"));
        }
    }

    /// Returns the time when the connection to a member was opened, if there is one.
    pub fn active_since(&self, id: u64) -> Option<Instant> {
        self.peers().get(&id).and_then(|peer| peer.link.since())
    }
}
