//! The actions of probes and hooks on a program: a command, a connection, a request of HTTP or gRPC.
//!
//! Follows `pkg/probe` and `pkg/kubelet/lifecycle/handlers.go`.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use harness_env::host::BoxFuture;
use harness_env::{Env, Stream};
use http::header::{ACCEPT, CONTENT_TYPE, HOST, LOCATION, USER_AGENT};
use http::{HeaderName, HeaderValue, Request, Uri};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::TokioIo;
use prost::Message;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::super::probes::seconds;
use super::variables::expand;
use crate::kubelet::engine::{Execution, Instance, Output};
use crate::rest_client::accessors::{items, text};
use crate::tls::Connector;

const HOOKS: [&str; 2] = ["postStart", "preStop"];
const DEADLINE_EXCEEDED: &str = "context deadline exceeded";
const NOT_TLS: &str = "http: server gave HTTP response to HTTPS client";
/// The requests of one action that is redirected.
const REQUESTS_MAX: usize = 10;
/// The bytes of a command's output that a probe keeps.
const OUTPUT_MAX: usize = 10 << 10;
/// The names of the statuses of `grpc.health.v1`.
const STATUSES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];
/// The size of the flag and the length before a message of gRPC.
const PREFIX_SIZE: usize = 5;

/// The program of a container.
#[derive(Clone)]
pub(in super::super) struct Target {
    pub(in super::super) env: Env,
    pub(in super::super) ip: IpAddr,
    pub(in super::super) container: Arc<Value>,
    pub(in super::super) instance: Arc<dyn Instance>,
}

/// Why an action has not succeeded, with the message of its Event.
pub(in super::super) enum Failure {
    Failed(String),
    /// Its command could not start. A probe then has no result.
    NotRun(String),
}

impl Failure {
    pub(in super::super) fn message(&self) -> &str {
        let (Failure::Failed(message) | Failure::NotRun(message)) = self;
        message
    }
}

impl Target {
    /// Executes the action of a probe or a hook.
    pub(in super::super) fn perform(
        &self,
        name: &str,
        action: &Value,
        limit: Duration,
    ) -> BoxFuture<'static, Result<(), Failure>> {
        if let Some(answer) = self.instance.answer(name, action) {
            return Box::pin(within(limit, answer));
        }
        let (target, action, is_hook) = (self.clone(), action.clone(), HOOKS.contains(&name));
        Box::pin(async move {
            if action["exec"].is_object() {
                return target.run_command(&action["exec"], limit, is_hook).await;
            }
            let request = async {
                if let Some(get) = action.get("httpGet") {
                    if is_hook { target.notify(get).await } else { target.probe(get).await }
                } else if let Some(socket) = action.get("tcpSocket") {
                    if is_hook {
                        return Err("invalid handler: tcpSocket".to_owned());
                    }
                    target.connect(target.address(socket)?).await.map(drop)
                } else if let Some(call) = action.get("grpc") {
                    target.check_health(call).await
                } else {
                    sleep(seconds(action["sleep"]["seconds"].as_i64().unwrap_or(0))).await;
                    Ok(())
                }
            };
            within(limit, request).await
        })
    }

    /// Only a probe gets variables in its words, and only those with a literal value.
    async fn run_command(
        &self,
        spec: &Value,
        limit: Duration,
        is_hook: bool,
    ) -> Result<(), Failure> {
        let variables = items(&self.container, "/env").iter();
        let variables: BTreeMap<_, _> =
            variables.map(|it| (text(it, "/name"), text(it, "/value").to_owned())).collect();
        let words = items(spec, "/command").iter().filter_map(Value::as_str);
        let words: Vec<_> = match is_hook {
            true => words.map(str::to_owned).collect(),
            false => words.map(|word| expand(word, |name| variables.get(name))).collect(),
        };
        let name = words.join(" ");
        let Execution { input, mut output, kill } =
            self.instance.exec(words, false).await.map_err(Failure::NotRun)?;
        drop(input);
        let result = async {
            let mut written = Vec::new();
            loop {
                match output.recv().await {
                    Some(Output::Standard(bytes) | Output::Error(bytes)) => {
                        written.extend(bytes.into_iter().take(OUTPUT_MAX - written.len()));
                    }
                    Some(Output::Exit(0)) => return Ok(()),
                    _ => return Err(String::from_utf8_lossy(&written).trim_end().to_owned()),
                }
            }
        };
        let result = timeout(limit, result).await.unwrap_or_else(|_| {
            let _ = kill.send(());
            Err(format!("command timed out: {name:?} timed out after {}s", limit.as_secs()))
        });
        result.map_err(Failure::Failed)
    }

    fn address(&self, spec: &Value) -> Result<SocketAddr, String> {
        let named = items(&self.container, "/ports").iter().find(|it| it["name"] == spec["port"]);
        let port = named.map_or(&spec["port"], |port| &port["containerPort"]);
        let port = port.as_u64().and_then(|port| u16::try_from(port).ok());
        let port = port.ok_or_else(|| format!("port {} not found", spec["port"]))?;
        let ip = match text(spec, "/host") {
            "" => Some(self.ip),
            "localhost" => Some(self.env.ip()),
            host => host.parse().ok(),
        };
        let unknown = || format!("dial tcp: lookup {}: no such host", text(spec, "/host"));
        let ip = ip.map(|ip| if ip.is_loopback() { self.env.ip() } else { ip });
        Ok(SocketAddr::new(ip.ok_or_else(unknown)?, port))
    }

    async fn connect(&self, address: SocketAddr) -> Result<Box<dyn Stream>, String> {
        self.env.connect(address).await.map_err(|error| match error.kind() {
            io::ErrorKind::ConnectionRefused => {
                format!("dial tcp {address}: connect: connection refused")
            }
            _ => format!("dial tcp {address}: {error}"),
        })
    }

    async fn probe(&self, spec: &Value) -> Result<(), String> {
        match self.get(spec, spec["scheme"] == "HTTPS", "kube-probe/1.35").await? {
            200..400 => Ok(()),
            status => Err(format!("HTTP probe failed with statuscode: {status}")),
        }
    }

    /// A hook succeeds with any answer, and also if its server for HTTPS speaks only HTTP.
    async fn notify(&self, spec: &Value) -> Result<(), String> {
        let (is_secure, agent) = (spec["scheme"] == "HTTPS", "kube-lifecycle/1.35");
        match self.get(spec, is_secure, agent).await {
            Err(why) if is_secure && why.ends_with(NOT_TLS) => {
                self.get(spec, false, agent).await.map(drop)
            }
            result => result.map(drop),
        }
    }

    /// Follows the redirects to the same host, and returns the last status.
    async fn get(&self, spec: &Value, is_secure: bool, agent: &'static str) -> Result<u16, String> {
        let address = self.address(spec)?;
        let (scheme, path) = (if is_secure { "https" } else { "http" }, text(spec, "/path"));
        let mut url = parse_url(&format!("{scheme}://{address}/{}", path.trim_prefix('/')))?;
        for _ in 0..REQUESTS_MAX {
            let answer = self.request(spec, address.ip(), &url, agent).await;
            let (status, location) = answer.map_err(|why| format!("Get \"{url}\": {why}"))?;
            let location = location.filter(|_| matches!(status, 301..=303 | 307 | 308));
            match location.map(|it| resolve(&url, &it)).transpose()? {
                Some(next) if next.host() == url.host() => url = next,
                _ => return Ok(status),
            }
        }
        Err(format!("Get \"{url}\": stopped after {REQUESTS_MAX} redirects"))
    }

    /// Returns the status and the `Location` of an answer.
    async fn request(
        &self,
        spec: &Value,
        ip: IpAddr,
        url: &Uri,
        agent: &'static str,
    ) -> Result<(u16, Option<String>), String> {
        let request = Request::get(url.path_and_query().map_or("/", |it| it.as_str()));
        let mut request = request.body(Full::<Bytes>::default()).map_err(as_text)?;
        let headers = request.headers_mut();
        for header in items(spec, "/httpHeaders") {
            let name: HeaderName = text(header, "/name").parse().map_err(as_text)?;
            headers.append(name, text(header, "/value").parse().map_err(as_text)?);
        }
        let is_secure = url.scheme_str() == Some("https");
        let address =
            SocketAddr::new(ip, url.port_u16().unwrap_or(if is_secure { 443 } else { 80 }));
        let host = address.to_string();
        for (name, value) in [(HOST, &*host), (USER_AGENT, agent), (ACCEPT, "*/*")] {
            let value = HeaderValue::from_str(value).map_err(as_text)?;
            // An empty value removes the header.
            if headers.entry(&name).or_insert(value).is_empty() && name != HOST {
                headers.remove(name);
            }
        }
        headers.insert(http::header::CONNECTION, HeaderValue::from_static("close"));
        let mut stream = self.connect(address).await?;
        if is_secure {
            stream = Connector::connect_unverified(stream).await.map_err(as_text)?;
        }
        let (mut sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(as_text)?;
        let tasks = self.env.tasks();
        tasks.spawn(async move { drop(connection.await) });
        let (head, body) = sender.send_request(request).await.map_err(as_text)?.into_parts();
        // A server logs an error if its answer is not read.
        let _ = http_body_util::Limited::new(body, OUTPUT_MAX).collect().await;
        let location = head
            .headers
            .get(LOCATION)
            .map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
        Ok((head.status.as_u16(), location))
    }

    async fn check_health(&self, spec: &Value) -> Result<(), String> {
        let (address, tasks) = (self.address(spec)?, self.env.tasks());
        // The request and the answer have one field, so they are encoded as its wrapper type.
        let message = text(spec, "/service").to_owned().encode_to_vec();
        let body = [&[0], &(message.len() as u32).to_be_bytes()[..], &message].concat();
        let request = Request::post(format!("http://{address}/grpc.health.v1.Health/Check"));
        let request = request.header(CONTENT_TYPE, "application/grpc").header("te", "trailers");
        let request = request.body(Full::new(Bytes::from(body))).map_err(as_text)?;
        let stream = TokioIo::new(self.connect(address).await?);
        let (mut sender, connection) =
            http2::handshake(tasks.executor(), stream).await.map_err(as_text)?;
        tasks.spawn(async move { drop(connection.await) });
        let body = sender.send_request(request).await.map_err(as_text)?.into_body();
        let body =
            http_body_util::Limited::new(body, OUTPUT_MAX).collect().await.map_err(as_text)?;
        let body = body.to_bytes();
        let status = body.get(PREFIX_SIZE..).and_then(|message| u32::decode(message).ok());
        match status.and_then(|status| STATUSES.get(status as usize)) {
            Some(&"SERVING") => Ok(()),
            Some(status) => Err(format!("service unhealthy (responded with {status:?})")),
            None => Err("error: health rpc probe failed".to_owned()),
        }
    }
}

fn parse_url(text: &str) -> Result<Uri, String> {
    text.replace(' ', "%20").parse().map_err(|error| format!("parse {text:?}: {error}"))
}

/// Returns the URL that a `Location` means.
fn resolve(base: &Uri, location: &str) -> Result<Uri, String> {
    let (scheme, path) = (base.scheme_str().unwrap_or_default(), base.path());
    let site = format!("{scheme}://{}", base.authority().map_or("", |it| it.as_str()));
    parse_url(&match location.split(['/', '?']).next().unwrap_or_default() {
        first if first.ends_with(':') => location.to_owned(),
        "" if location.starts_with("//") => format!("{scheme}:{location}"),
        "" if location.starts_with('/') => format!("{site}{location}"),
        "" => format!("{site}{path}{location}"),
        _ => {
            let mut steps = Vec::from_iter(path.split('/').skip(1));
            steps.pop();
            for step in location.split('/').filter(|it| *it != ".") {
                if step == ".." { _ = steps.pop() } else { steps.push(step) }
            }
            format!("{site}/{}", steps.join("/"))
        }
    })
}

async fn within(
    limit: Duration,
    action: impl Future<Output = Result<(), String>>,
) -> Result<(), Failure> {
    timeout(limit, action)
        .await
        .unwrap_or(Err(DEADLINE_EXCEEDED.to_owned()))
        .map_err(Failure::Failed)
}

fn as_text(error: impl ToString) -> String {
    error.to_string()
}

#[test]
fn location_is_a_url_or_a_path() {
    let base = Uri::from_static("http://10.0.0.1:81/a/b?c");
    for (location, expected) in [
        ("https://other/x", "https://other/x"),
        ("//other/x", "http://other/x"),
        ("/x y?to=http://z", "http://10.0.0.1:81/x%20y?to=http://z"),
        ("?d", "http://10.0.0.1:81/a/b?d"),
        ("./x/", "http://10.0.0.1:81/a/x/"),
        ("../../x", "http://10.0.0.1:81/x"),
    ] {
        assert_eq!(resolve(&base, location).map(|it| it.to_string()).as_deref(), Ok(expected));
    }
}
