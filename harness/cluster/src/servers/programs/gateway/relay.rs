//! Passes on a connection that is not HTTP, and notes whatever can be an error.

use std::cell::RefCell;
use std::future::pending;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::sync::watch;
use tokio::time::sleep;

use super::log::Connection;
use super::{Destination, Gateway};
use crate::model::suite::{Protocol, Refusal};
use crate::state::world;
use harness_wire::{Decoder, Effect, Sender, Subject, Turn, without_ids};

const BUFFER_BYTES: usize = 16 << 10;
/// A client that closes sooner after its last message has only said goodbye.
const GOODBYE: Duration = Duration::from_millis(100);

pub(super) async fn relay(
    gateway: &Gateway,
    client: impl AsyncRead + AsyncWrite,
    server: impl AsyncRead + AsyncWrite,
    to: &Destination,
) {
    let entry = gateway.log.subscription(to);
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (split(client), split(server));
    let (decoder, asked) = (RefCell::new(Decoder::default()), watch::Sender::new(false));
    // The name of the latest request.
    let request = RefCell::new(String::new());
    let requests = async {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(count @ 1..) = from_client.read(&mut buffer).await {
            let event = decoder.borrow_mut().feed(Sender::Client, &buffer[..count]).events.pop();
            let is_store = decoder.borrow().is_for_store();
            gateway.log.speaks(if is_store { Protocol::Store } else { Protocol::Other });
            let guess = || Turn::Request(Subject::guess(&buffer[..count]));
            match is_store.then(|| event.map_or_else(guess, |event| event.turn)) {
                Some(Turn::Request(Subject { name, effect, .. })) => {
                    if effect != Effect::None {
                        entry.update(|it| it.write = Some(name.clone()));
                    }
                    request.replace(name);
                }
                Some(Turn::Setup | Turn::Commit) => request.borrow_mut().clear(),
                _ => {}
            }
            asked.send_replace(true);
            _ = to_server.write_all(&buffer[..count]).await;
        }
        _ = to_server.shutdown().await;
    };
    let is_error = |text: &&String| {
        let request = format!("{}: {}", to.name, request.borrow());
        gateway.log.is_error(Refusal { request, earlier: 0, text: without_ids(text) })
    };
    let replies = async {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(count @ 1..) = from_server.read(&mut buffer).await {
            let event = decoder.borrow_mut().feed(Sender::Server, &buffer[..count]).events.pop();
            let reply = event.filter(|_| decoder.borrow().is_for_store());
            match reply.map(|reply| reply.errors.iter().filter(is_error).count()) {
                None => entry.note(
                    "can hide errors, because only HTTP, gRPC, PostgreSQL and Redis without TLS are read",
                ),
                Some(1..) => entry.note("has returned an error"),
                Some(0) if decoder.borrow().is_in_transaction() => {}
                Some(0) => entry.update(Connection::finish_write),
            }
            asked.send_replace(false);
            entry.update(|it| it.awaited = None);
            _ = to_client.write_all(&buffer[..count]).await;
        }
    };
    let silence = async {
        let mut asked = asked.subscribe();
        loop {
            _ = asked.wait_for(|it| *it).await;
            let _waiting = gateway.log.wait();
            if tokio::time::timeout(GOODBYE, asked.wait_for(|it| !it)).await.is_err() {
                entry.update(|it| it.awaited = Some("has got no answer"));
                _ = asked.wait_for(|it| !it).await;
            }
        }
    };
    let cut = async {
        match gateway.script(|pass, _| pass.cut?.checked_sub(world().now())) {
            Some(time) => sleep(time).await,
            None => pending().await,
        }
    };
    let mut replies = std::pin::pin!(replies);
    tokio::select! {
        biased;
        // A client that has only closed its own direction still gets the replies.
        () = requests => replies.await,
        () = &mut replies => entry.note("was closed"),
        () = cut => entry.note("was closed"),
        () = silence => {}
    }
}
