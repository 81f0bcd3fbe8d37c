//! The timeouts and retries of kube's HTTP client.

use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use hyper::body::Body;
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::rt::TokioTimer;

use crate::hosts::net::Connector;
use harness_env::Env;

/// An HTTP client on the simulated network.
pub type HttpClient<B> = legacy::Client<TimeoutConnector<Connector>, B>;

/// Changes the headers of every request when it is sent.
pub type Stamp = Arc<dyn Fn(&mut HeaderMap) + Send + Sync>;

/// The delay before the first retry. It doubles each time (kube 4: `RetryPolicy::server_retry`).
pub const BACKOFF: Duration = Duration::from_millis(5);
/// The maximum delay before a retry.
pub const BACKOFF_MAX: Duration = Duration::from_secs(1000);

/// An HTTP client's retries and timeouts. The default has neither.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientSettings {
    /// The maximum number of retries after status 429, 503 or 504.
    pub retries: u32,
    /// The timeout for opening a connection.
    pub connect_timeout: Option<Duration>,
    /// The timeout for each read of a response.
    pub read_timeout: Option<Duration>,
    /// The timeout for each write of a request.
    pub write_timeout: Option<Duration>,
}

impl ClientSettings {
    /// Returns the defaults of `kube::Client::try_default` in a major release of `kube`; 0 stands for 0.89 to 0.99.
    ///
    /// Up to kube 3, the client has a 295 s read timeout and does not retry. Later releases have no
    /// read timeout and retry up to 15 times.
    pub fn kube(major: u32) -> Self {
        let limit = Some(Duration::from_secs(295));
        ClientSettings {
            retries: if major >= 4 { 15 } else { 0 },
            connect_timeout: Some(Duration::from_secs(30)),
            read_timeout: limit.filter(|_| major < 4),
            write_timeout: limit,
        }
    }
}

/// Returns a client with the timeouts in `settings`.
pub fn client<B>(env: &Env, settings: &ClientSettings) -> HttpClient<B>
where
    B: Body<Data: Send> + Send,
{
    let mut connector = TimeoutConnector::new(Connector::new(env));
    connector.set_connect_timeout(settings.connect_timeout);
    connector.set_read_timeout(settings.read_timeout);
    connector.set_write_timeout(settings.write_timeout);
    let tasks = env.tasks();
    let client =
        legacy::Builder::new(tasks.executor()).pool_timer(TokioTimer::new()).build(connector);
    // The connections end with the process. A client can be dropped while a watch is still open.
    std::mem::forget(tasks);
    client
}
