//! An HTTP server for the simulated services.

use bytes::Bytes;
use harness_env::{Env, Listener, Tasks};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use tokio::sync::mpsc::UnboundedSender;

use super::{Answer, BODY_BYTES_MAX};

/// A request with its whole body.
#[derive(Clone, Debug)]
pub struct IncomingRequest {
    /// The method.
    pub method: Method,
    /// The path, without a query.
    pub path: String,
    /// The `Host` header, by which the fake proxy of the tests routes; empty if it is missing.
    #[cfg(test)]
    pub host: String,
    /// The body.
    pub body: Bytes,
}

/// Listens on a port of the program's address.
///
/// # Errors
/// The port is in use.
pub async fn listen(env: &Env, port: u16) -> Result<Box<dyn Listener>, String> {
    env.listen_port(port).await.map_err(|e| format!("listen on port {port}: {e}"))
}

/// Answers the requests on `listener`. Never returns. If a client disconnects, its request is
/// dropped.
pub async fn serve<H, A>(tasks: &Tasks, listener: Box<dyn Listener>, answer: H)
where
    H: Fn(IncomingRequest) -> A + Clone + Send + Sync + 'static,
    A: Future<Output = Answer> + Send + 'static,
{
    harness_http::serve(tasks, listener, move |request| respond(request, answer.clone())).await;
}

/// As [`serve`]. Sends `backlog` the URI of each request whose client was gone by the time it was read, as after a
/// pause. hyper drops such a request before `answer` sees it.
pub(crate) async fn serve_with_backlog<H, A>(
    tasks: &Tasks,
    listener: Box<dyn Listener>,
    answer: H,
    backlog: UnboundedSender<Uri>,
) where
    H: Fn(IncomingRequest) -> A + Clone + Send + Sync + 'static,
    A: Future<Output = Answer> + Send + 'static,
{
    let service = move |request: Request<Incoming>| {
        let (unseen, answer) =
            (Unseen(Some(request.uri().clone()), backlog.clone()), answer.clone());
        respond(request, move |incoming| {
            unseen.disarm();
            answer(incoming)
        })
    };
    harness_http::serve(tasks, listener, service).await;
}

/// Sends a request's URI when it is dropped.
struct Unseen(Option<Uri>, UnboundedSender<Uri>);

impl Unseen {
    fn disarm(mut self) {
        self.0 = None;
    }
}

impl Drop for Unseen {
    fn drop(&mut self) {
        if let Some(uri) = self.0.take() {
            // The receiver is gone only if the server has stopped.
            let _ = self.1.send(uri);
        }
    }
}

async fn respond<H, A>(request: Request<Incoming>, answer: H) -> Response<Full<Bytes>>
where
    H: FnOnce(IncomingRequest) -> A,
    A: Future<Output = Answer>,
{
    let (head, body) = request.into_parts();
    let answer = match Limited::new(body, BODY_BYTES_MAX).collect().await {
        Ok(body) => {
            let path = head.uri.path().to_owned();
            answer(IncomingRequest {
                method: head.method,
                path,
                #[cfg(test)]
                host: head
                    .headers
                    .get(http::header::HOST)
                    .and_then(|host| host.to_str().ok())
                    .unwrap_or_default()
                    .to_owned(),
                body: body.to_bytes(),
            })
            .await
        }
        Err(why) => Answer::text(StatusCode::BAD_REQUEST, format!("the body: {why}")),
    };
    let mut response = Response::new(Full::new(answer.body));
    *response.status_mut() = answer.status;
    response
}
