//! A client of HTTP/1.1, with or without TLS. The benchmarks use it too.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use bytes::Bytes;
use futures_util::FutureExt;
use harness_env::real::Machine;
use harness_env::{Env, Lock, Tasks};
use http::request::Builder;
use http::{Response, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use mini_apiserver::tls::Connector;

type Sender = SendRequest<Full<Bytes>>;

/// Returns a machine on the loopback interface.
pub fn machine() -> Env {
    Machine::new("client", std::env::temp_dir()).with_ip(Ipv4Addr::LOCALHOST.into()).env()
}

/// A client that keeps its idle connections.
pub struct Client {
    env: Env,
    tasks: Tasks,
    address: SocketAddr,
    tls: Option<Connector>,
    idle: Lock<Vec<Sender>>,
}

impl Client {
    /// Returns a client of a server.
    pub fn new(address: SocketAddr, tls: Option<Connector>) -> Self {
        let env = machine();
        Client { tasks: env.tasks(), env, address, tls, idle: Lock::default() }
    }

    /// Sends a request with a body of JSON, and returns the response when it begins.
    pub async fn open(
        &self,
        request: Builder,
        body: String,
    ) -> io::Result<(Response<Incoming>, Sender)> {
        let idle = self.idle.lock().pop();
        let mut sender = match idle {
            Some(idle) => idle,
            None => self.connect().await?,
        };
        let request = request.header(header::HOST, self.address.to_string());
        let request = request.header(header::CONTENT_TYPE, "application/json").body(body.into());
        sender.ready().await.map_err(io::Error::other)?;
        let response = sender.send_request(request.expect("a request")).await;
        Ok((response.map_err(io::Error::other)?, sender))
    }

    /// Sends a request, and returns the status and the body of its response.
    pub async fn send(&self, request: Builder, body: String) -> io::Result<(u16, Bytes)> {
        let (response, sender) = self.open(request, body).await?;
        let status = response.status().as_u16();
        let body = response.collect().await.map_err(io::Error::other)?.to_bytes();
        self.idle.lock().push(sender);
        Ok((status, body))
    }

    async fn connect(&self) -> io::Result<Sender> {
        let mut stream = self.env.connect(self.address).await?;
        if let Some(tls) = &self.tls {
            stream = tls.connect(&self.env, stream, &self.address.ip().to_string()).await?;
        }
        let (sender, driver) = handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        self.tasks.spawn(driver.map(drop));
        Ok(sender)
    }
}
