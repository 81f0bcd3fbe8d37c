//! Resets a stream of HTTP/2 whose response waits too long for flow control.
//!
//! hyper asks a body for its next frame only when the client has room for the last one, and does not report that it
//! waits. So the body notes each frame, and the task of the stream measures the time until the next one.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use harness_env::tasks::Executor;
use hyper::body::{Body, Frame, SizeHint};
use tokio::time::sleep;

/// The time for which a client may take nothing of a response. Kubernetes gives up a request after the same time.
const STALL_MAX: Duration = Duration::from_secs(60);
/// The largest frame, so that a client that reads slowly still shows progress. It is the default of HTTP/2.
const FRAME_MAX: usize = 16 * 1024;

/// What the task of a stream waits for.
#[derive(Clone, Copy)]
enum Wait {
    Body,
    Client,
}

tokio::task_local! {
    /// The result of the last poll of the body, until the task has seen it.
    static WAIT: Cell<Option<Wait>>;
}

/// Starts the tasks of streams, and drops one whose [`Paced`] body stalls. That resets the stream.
#[derive(Clone)]
pub(crate) struct StallLimit(pub Executor);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for StallLimit {
    fn execute(&self, stream: F) {
        // Boxed, because the task would otherwise have room for two copies.
        let mut stream = Box::pin(stream);
        self.0.execute(WAIT.scope(Cell::new(None), async move {
            let mut stall = pin!(None);
            poll_fn(|cx| {
                if stream.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(());
                }
                match WAIT.with(Cell::take) {
                    Some(Wait::Client) => stall.set(Some(sleep(STALL_MAX))),
                    Some(Wait::Body) => stall.set(None),
                    None => {}
                }
                stall.as_mut().as_pin_mut().map_or(Poll::Pending, |stall| stall.poll(cx))
            })
            .await;
        }));
    }
}

/// A body that reports its progress to [`StallLimit`].
pub(crate) struct Paced<B> {
    body: B,
    /// The part of the last frame of `body` that hyper has not taken.
    rest: Bytes,
}

impl<B> Paced<B> {
    pub fn new(body: B) -> Self {
        Paced { body, rest: Bytes::new() }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Paced<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let note = |wait| _ = WAIT.try_with(|last| last.set(Some(wait)));
        if self.rest.is_empty() {
            note(Wait::Body);
            match std::task::ready!(Pin::new(&mut self.body).poll_frame(cx)?).map(Frame::into_data)
            {
                Some(Ok(data)) => self.rest = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
        note(Wait::Client);
        // hyper passes a frame on as soon as its first byte fits, and the task ends after the last frame. A last byte
        // of its own keeps the task until the whole response fits.
        let kept = usize::from(self.rest.len() > 1 && self.body.is_end_stream());
        let length = (self.rest.len() - kept).min(FRAME_MAX);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let (body, rest) = (self.body.size_hint(), self.rest.len() as u64);
        let mut hint = SizeHint::new();
        hint.set_lower(body.lower() + rest);
        if let Some(upper) = body.upper() {
            hint.set_upper(upper + rest);
        }
        hint
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::net::IpAddr;

    use futures_util::{FutureExt, StreamExt, stream};
    use h2::RecvStream;
    use h2::client::SendRequest;
    use harness_env::Tasks;
    use harness_env::local::LocalNet;
    use http::{Request, Response};
    use http_body_util::{BodyExt, Full, StreamBody};
    use hyper::body::Incoming;
    use tokio::time::timeout;

    use super::*;
    use crate::{Limits, serve_within};

    const WINDOW: usize = 20_000;

    /// Starts a server and connects to it. `/N` has N bytes, and `/N?watch` then stays open.
    async fn connect() -> (SendRequest<Bytes>, [Tasks; 2]) {
        let env = LocalNet::default().env("test", IpAddr::from([10, 0, 0, 1]), None);
        let listener = env.listen_port(80).await.expect("a free port");
        let (address, tasks, connections) = (listener.local_addr(), env.tasks(), env.tasks());
        tasks.spawn(async move {
            let limits = Limits {
                accepts_http2: true,
                idle_time: Some(100 * STALL_MAX),
                ..Limits::default()
            };
            let respond = |request: Request<Incoming>| async move {
                let data = Bytes::from(vec![0; request.uri().path()[1..].parse().expect("a size")]);
                let body = if request.uri().query().is_some() {
                    let frames = stream::iter([Ok(Frame::data(data))]).chain(stream::pending());
                    StreamBody::new(frames).boxed_unsync()
                } else {
                    Full::new(data).boxed_unsync()
                };
                Ok::<_, Infallible>(Response::new(body))
            };
            serve_within(&connections, listener, limits, respond).await;
        });
        let stream = env.connect(address).await.expect("it listens");
        let mut builder = h2::client::Builder::new();
        let handshake = builder.initial_window_size(WINDOW as u32).handshake(stream);
        let (sender, connection) = handshake.await.expect("a preface");
        let client = env.tasks();
        client.spawn(connection.map(drop));
        (sender, [tasks, client])
    }

    async fn get(sender: &SendRequest<Bytes>, target: &str) -> RecvStream {
        let request = Request::get(format!("http://server{target}")).body(()).expect("a request");
        let mut sender = sender.clone().ready().await.expect("it is open");
        let (response, _) = sender.send_request(request, true).expect("it is open");
        response.await.expect("a response").into_body()
    }

    /// Reads `size` bytes, and needs `pause` for each.
    async fn read(body: &mut RecvStream, mut size: usize, pause: Duration) {
        while size > 0 {
            let data = body.data().await.expect("more data").expect("no reset");
            sleep(pause * data.len() as u32).await;
            body.flow_control().release_capacity(data.len()).expect("it was received");
            size -= data.len();
        }
    }

    #[tokio::test(start_paused = true)]
    async fn response_that_waits_for_flow_control_is_reset_after_60_seconds() {
        let (sender, _tasks) = connect().await;
        for target in ["/1000000", "/20001", "/1000000?watch"] {
            let mut body = get(&sender, target).await;
            let reset = async {
                loop {
                    if let Err(error) = body.data().await.expect("no end") {
                        break error.reason();
                    }
                }
            };
            let start = tokio::time::Instant::now();
            assert_eq!(
                timeout(2 * STALL_MAX, reset).await,
                Ok(Some(h2::Reason::CANCEL)),
                "{target}"
            );
            assert_eq!(start.elapsed().as_secs(), 60, "{target}");
        }
        let mut body = get(&sender, "/100").await;
        read(&mut body, 100, Duration::ZERO).await;
        assert!(body.is_end_stream(), "the connection still works");
    }

    #[tokio::test(start_paused = true)]
    async fn watch_stays_open_while_its_client_reads_slowly_and_while_it_has_no_data() {
        let (sender, _tasks) = connect().await;
        let mut watch = get(&sender, "/1000000?watch").await;
        read(&mut watch, 1_000_000, Duration::from_millis(1)).await;
        assert!(timeout(10 * STALL_MAX, watch.data()).await.is_err());
    }
}
