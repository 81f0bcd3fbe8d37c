//! Passes on a connection that is not HTTP/1, and notes whatever can be an error.

use std::future::pending;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::time::sleep;

use super::{Destination, Gateway};
use crate::model::message::{Decoder, Sender};
use crate::state::world;

const BUFFER_BYTES: usize = 16 << 10;
/// A client that closes sooner after its last message has only said goodbye.
const GOODBYE: Duration = Duration::from_millis(100);

pub(super) async fn relay(
    gateway: &Gateway,
    client: impl AsyncRead + AsyncWrite,
    server: impl AsyncRead + AsyncWrite,
    to: &Destination,
) {
    let entry = gateway.log.connection(to, None);
    entry.update(|it| it.is_subscription = true);
    let note = |text| entry.update(|it| it.error = Some((world().now(), text)));
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (split(client), split(server));
    let (decoder, asked) =
        (std::cell::RefCell::new(Decoder::default()), tokio::sync::watch::Sender::new(false));
    let requests = async {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(count @ 1..) = from_client.read(&mut buffer).await {
            decoder.borrow_mut().decode(Sender::Client, &buffer[..count]);
            asked.send_replace(true);
            _ = to_server.write_all(&buffer[..count]).await;
        }
        _ = to_server.shutdown().await;
    };
    let replies = async {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(count @ 1..) = from_server.read(&mut buffer).await {
            match decoder.borrow_mut().is_error(&buffer[..count]) {
                None => note(
                    "can hide errors, because only HTTP/1, PostgreSQL and Redis without TLS are read",
                ),
                Some(true) => note("has returned an error"),
                Some(false) => {}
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
        () = &mut replies => note("was closed"),
        () = cut => note("was closed"),
        () = silence => {}
    }
}
