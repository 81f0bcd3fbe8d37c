//! Forwards HTTP/1 requests. Without a fault, it changes nothing.

use std::future::pending;
use std::io;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;

use super::framing::{Head, Message};
use super::relay::relay;
use super::repeat::{Answer, Call, Route};
use super::transfer::{Attempt, Peer, Upload};
use super::{Destination, Gateway};
use crate::state::disturbance::disturbance;

/// Serves one connection of the suite.
struct Proxy<'a> {
    gateway: &'a Gateway,
    to: &'a Destination,
    idle: Option<Peer>,
    waited: Duration,
}

/// What follows an exchange.
enum Next {
    Request,
    Tunnel,
    Close,
}

/// `waited` is the time that the server has taken to accept its connection.
pub(super) async fn serve(
    gateway: &Gateway,
    (client, server): (TcpStream, TcpStream),
    to: &Destination,
    waited: Duration,
) -> io::Result<()> {
    let mut proxy = Proxy { gateway, to, idle: Some(Peer::new(server)), waited };
    let mut client = Peer::new(client);
    while let Some(mut request) = proxy.next_request(&mut client).await? {
        // Java's client offers HTTP/2, which the gateway reads only from a connection's start.
        if request.head.field("upgrade") == Some("h2c") {
            request.remove_field("upgrade");
        }
        let (head, upload) = (request.head.clone(), Upload::new(request));
        let next = match head.method.is_empty() {
            true => Next::Tunnel,
            false => tokio::select! {
                biased;
                () = upload.receive(&mut client.input) => Next::Close,
                next = proxy.answer(&head, &upload, &mut client.output) => next?,
            },
        };
        match next {
            Next::Request => {}
            Next::Close => break,
            Next::Tunnel => {
                relay(gateway, client.into_stream(), proxy.server().await?.into_stream(), to).await;
                break;
            }
        }
    }
    Ok(())
}

impl Proxy<'_> {
    /// Returns `None` if either side has ended the connection.
    async fn next_request(&mut self, client: &mut Peer) -> io::Result<Option<Message>> {
        loop {
            if let Some(request) = Message::request(&mut client.input.bytes) {
                return Ok(Some(request));
            }
            let farewell = async {
                let Some(server) = &mut self.idle else { return pending().await };
                _ = server.input.fill().await;
                server.input.bytes.split()
            };
            tokio::select! {
                biased;
                bytes = farewell => {
                    // A fault can be its cause, which the suite is not to notice.
                    if disturbance().borrow().first_start().is_none() {
                        return client.output.write_all(&bytes).await.map(|()| None);
                    }
                    self.idle = None;
                }
                has_more = client.input.fill() => if !has_more? { return Ok(None) },
            }
        }
    }

    async fn server(&mut self) -> io::Result<Peer> {
        match self.idle.take() {
            Some(server) => Ok(server),
            None => self.gateway.connect(self.to).await.map(Peer::new),
        }
    }

    /// An error closes the suite's connection.
    async fn answer(
        &mut self,
        head: &Head,
        upload: &Upload,
        client: &mut OwnedWriteHalf,
    ) -> io::Result<Next> {
        let route = Route { gateway: self.gateway, to: self.to, head };
        let waited = std::mem::take(&mut self.waited);
        let (mut attempt, delivery) =
            match route.answer(&mut Exchange { proxy: self, upload, client }, waited).await? {
                Answer::Own(status) => return refuse(status, client).await,
                Answer::Forwarded(attempt, delivery) => (attempt, delivery),
            };
        upload.deliver(&mut attempt, client).await?;
        route.finish(&attempt, delivery);
        let next = match () {
            () if attempt.response.head.opens_tunnel(&head.method) => Next::Tunnel,
            () if upload.keeps_connection(&attempt.response) => Next::Request,
            () => Next::Close,
        };
        self.idle = upload.reuse(attempt);
        Ok(next)
    }
}

struct Exchange<'a, 'b> {
    proxy: &'a mut Proxy<'b>,
    upload: &'a Upload,
    client: &'a mut OwnedWriteHalf,
}

impl Call for Exchange<'_, '_> {
    type Server = Peer;
    type Attempt = Attempt;

    async fn server(&mut self) -> io::Result<Peer> {
        self.proxy.server().await
    }

    async fn attempt(&mut self, server: Peer, is_repeat: bool) -> io::Result<Attempt> {
        self.upload.attempt(server, self.client, is_repeat).await
    }
}

async fn refuse(status: u16, client: &mut OwnedWriteHalf) -> io::Result<Next> {
    let response =
        format!("HTTP/1.1 {status} Error\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    client.write_all(response.as_bytes()).await.map(|()| Next::Close)
}
