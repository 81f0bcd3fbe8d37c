//! The sending side of the connection to a member.
//!
//! The caller writes a frame itself, so a heartbeat wakes no other task. The task of the connection
//! ([`dial`](super::dial)) writes what the socket did not take at once, and learns of errors.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use anatomy_proto::raftpb::MessageType;
use harness_env::{Lock, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use super::wire::{self, Content, Frame};

/// The number of frames that can wait for one member (etcd 3.2 rafthttp/peer.go `streamBufSize`).
const QUEUE: usize = 4096;
/// The size to which the buffer shrinks after a snapshot.
const BUFFER_KEPT: usize = 4 << 20;

/// The connection to a member, if there is one.
#[derive(Default)]
pub(super) struct Link(Lock<Option<Connection>>);

/// A change that the task of the connection must handle.
#[derive(Debug)]
pub(super) enum Change {
    /// The socket has taken the last byte of a snapshot.
    SnapshotSent,
    /// The connection has ended.
    Failed(io::Error),
}

struct Connection {
    stream: Box<dyn Stream>,
    since: Instant,
    /// The task of the connection.
    task: Waker,
    /// Encoded frames, of which the socket has taken the first `written` bytes.
    bytes: Vec<u8>,
    written: usize,
    /// For each waiting frame the number of its unwritten bytes, and whether it is a snapshot.
    frames: VecDeque<(usize, bool)>,
    /// The time since which the socket takes nothing.
    stalled: Option<Instant>,
    changes: VecDeque<Change>,
}

impl Link {
    /// Begins to use a connection.
    pub fn open(&self, stream: Box<dyn Stream>) {
        *self.0.lock() = Some(Connection {
            stream,
            since: Instant::now(),
            task: Waker::noop().clone(),
            bytes: Vec::new(),
            written: 0,
            frames: VecDeque::new(),
            stalled: None,
            changes: VecDeque::new(),
        });
    }

    /// Closes the connection and drops the waiting frames. Returns the number of snapshots that
    /// [`Link::poll_change`] has not reported: Raft waits for a result of each.
    pub fn close(&self) -> usize {
        let Some(Connection { frames, changes, .. }) = self.0.lock().take() else { return 0 };
        frames.iter().filter(|(_, is_snapshot)| *is_snapshot).count()
            + changes.iter().filter(|change| matches!(change, Change::SnapshotSent)).count()
    }

    /// Returns the time when the connection was opened.
    pub fn since(&self) -> Option<Instant> {
        self.0.lock().as_ref().map(|connection| connection.since)
    }

    /// Returns the time since which frames wait and the socket takes nothing.
    pub fn stalled(&self) -> Option<Instant> {
        self.0.lock().as_ref()?.stalled
    }

    /// Lets the task end the connection.
    pub fn fail(&self, error: io::Error) {
        if let Some(connection) = self.0.lock().as_mut() {
            connection.report(Change::Failed(error));
        }
    }

    /// Adds a frame for [`Link::flush`]. Returns false without a connection or space in the queue.
    pub fn push(&self, frame: &Frame) -> bool {
        let mut connection = self.0.lock();
        let Some(connection) = connection.as_mut().filter(|it| it.frames.len() < QUEUE) else {
            return false;
        };
        if is_snapshot(frame) && prost::Message::encoded_len(frame) > wire::FRAME_MAX {
            tracing::warn!(kind = "etcd.snapshot.too-large", "cannot send a snapshot above 3 GiB");
            return false;
        }
        let start = connection.bytes.len();
        wire::encode(frame, &mut connection.bytes);
        connection.frames.push_back((connection.bytes.len() - start, is_snapshot(frame)));
        true
    }

    /// Writes as much as the socket takes at once.
    pub fn flush(&self) {
        if let Some(connection) = self.0.lock().as_mut().filter(|it| it.stalled.is_none()) {
            connection.write();
        }
    }

    /// Continues to write, and returns the next change. Only the task of the connection calls this.
    pub fn poll_change(&self, cx: &mut Context<'_>) -> Poll<Change> {
        let mut connection = self.0.lock();
        let connection = connection.as_mut().expect("the task has opened the connection");
        connection.task.clone_from(cx.waker());
        connection.write();
        if let Some(change) = connection.changes.pop_front() {
            return Poll::Ready(change);
        }
        // The other side never sends data, so a read returns only when the connection ends.
        let mut byte = [0];
        let mut data = ReadBuf::new(&mut byte);
        Pin::new(&mut connection.stream).poll_read(cx, &mut data).map(|read| {
            Change::Failed(match read {
                Ok(()) if data.filled().is_empty() => io::ErrorKind::UnexpectedEof.into(),
                Ok(()) => io::ErrorKind::InvalidData.into(),
                Err(error) => error,
            })
        })
    }
}

impl Connection {
    fn report(&mut self, change: Change) {
        self.changes.push_back(change);
        self.task.wake_by_ref();
    }

    fn write(&mut self) {
        while !self.frames.is_empty() {
            let mut cx = Context::from_waker(&self.task);
            match Pin::new(&mut self.stream).poll_write(&mut cx, &self.bytes[self.written..]) {
                Poll::Ready(Ok(0)) => {
                    return self.report(Change::Failed(io::ErrorKind::WriteZero.into()));
                }
                Poll::Ready(Ok(count)) => self.advance(count),
                Poll::Ready(Err(error)) => return self.report(Change::Failed(error)),
                Poll::Pending if self.stalled.is_some() => return,
                Poll::Pending => {
                    // The task sets its timeout.
                    self.stalled = Some(Instant::now());
                    return self.task.wake_by_ref();
                }
            }
        }
    }

    /// Removes `count` bytes that the socket has taken.
    fn advance(&mut self, mut count: usize) {
        self.stalled = None;
        self.written += count;
        // Moves each byte at most once on average.
        if self.written >= self.bytes.len() / 2 {
            self.bytes.drain(..std::mem::take(&mut self.written));
            if self.bytes.is_empty() {
                self.bytes.shrink_to(BUFFER_KEPT);
            }
        }
        while let Some((length, is_snapshot)) = self.frames.pop_front() {
            if length > count {
                return self.frames.push_front((length - count, is_snapshot));
            }
            count -= length;
            if is_snapshot {
                self.report(Change::SnapshotSent);
            }
        }
    }
}

fn is_snapshot(frame: &Frame) -> bool {
    matches!(&frame.content, Some(Content::Raft(message)) if message.r#type() == MessageType::MsgSnap)
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::net::IpAddr;

    use anatomy_proto::raftpb::{Message, Snapshot};
    use harness_env::local::LocalNet;

    use super::*;

    /// Returns an open link and the other end of its connection.
    async fn connect() -> (Link, Box<dyn Stream>) {
        let env = LocalNet::default().env("test", IpAddr::from([10, 0, 0, 1]), None);
        let listener = env.listen_port(2380).await.expect("a free port");
        let link = Link::default();
        link.open(env.connect(listener.local_addr()).await.expect("it listens"));
        (link, listener.accept().await.expect("a connection"))
    }

    /// Returns a snapshot that no socket takes at once.
    fn snapshot() -> Frame {
        let snapshot = Snapshot { data: vec![7; 4 << 20].into(), ..Snapshot::default() };
        let (r#type, snapshot) = (MessageType::MsgSnap.into(), Some(Box::new(snapshot)));
        Frame::raft(Message { r#type, snapshot, ..Message::default() })
    }

    #[tokio::test]
    async fn link_keeps_the_order_of_frames_and_reports_a_snapshot_after_its_last_byte() {
        let (link, mut peer) = connect().await;
        let small = |term| Frame::raft(Message { term, ..Message::default() });
        let frames = [small(1), snapshot(), small(2), snapshot()];
        for frame in &frames {
            assert!(link.push(frame));
            link.flush();
        }
        assert!(link.stalled().is_some());
        let receive = async {
            for frame in &frames {
                assert!(wire::read::<Frame>(&mut peer).await.is_ok_and(|read| read == *frame));
            }
        };
        let changes = async {
            [poll_fn(|cx| link.poll_change(cx)).await, poll_fn(|cx| link.poll_change(cx)).await]
        };
        let ((), changes) = tokio::join!(receive, changes);
        std::assert_matches!(changes, [Change::SnapshotSent, Change::SnapshotSent]);
        assert_eq!((link.stalled(), link.close()), (None, 0));
    }

    #[tokio::test]
    async fn snapshot_that_is_written_after_a_failure_counts_as_lost() {
        let (link, _peer) = connect().await;
        link.fail(io::ErrorKind::TimedOut.into());
        link.push(&Frame::raft(Message {
            r#type: MessageType::MsgSnap.into(),
            ..Message::default()
        }));
        std::assert_matches!(poll_fn(|cx| link.poll_change(cx)).await, Change::Failed(_));
        assert_eq!(link.close(), 1);
    }

    #[tokio::test]
    async fn link_to_a_member_that_reads_nothing_refuses_frames_above_its_queue() {
        let (link, peer) = connect().await;
        assert!(link.push(&snapshot()));
        link.flush();
        assert_eq!((0..2 * QUEUE).filter(|_| link.push(&Frame::default())).count(), QUEUE - 1);
        drop(peer);
        std::assert_matches!(poll_fn(|cx| link.poll_change(cx)).await, Change::Failed(_));
        assert_eq!(link.close(), 1, "the snapshot is lost");
        assert!(!link.push(&Frame::default()));
    }
}
