//! [trino-lb#83](https://github.com/stackabletech/trino-lb/issues/83): the API server cannot be reached for a
//! minute, and afterwards the program waits forever for an answer.
//!
//! `kube` 5 has no time limit for answers ([kube#1945](https://github.com/kube-rs/kube/pull/1945)). If the
//! connection is lost without a reset, the reconcile never ends, and the controller starts no second one for
//! the same object.

use std::io;
use std::time::Duration;

use kube::Client;
use tokio::time::timeout;
use tower::{BoxError, service_fn};

use crate::{control, shards};

/// The time limit of a request and of a reconcile.
const LIMIT: Duration = Duration::from_secs(30);

/// Waits without a limit.
pub async fn faulty(client: Client) {
    control(client, "endless-wait", shards::reconcile).await;
}

/// Gives up after [`LIMIT`], and the controller tries again.
pub async fn fixed(client: Client) {
    // The lists of the watchers are not part of a reconcile, and need a limit too.
    let namespace = client.default_namespace().to_owned();
    let send = move |request| {
        let client = client.clone();
        async move { Ok::<_, BoxError>(timeout(LIMIT, client.send(request)).await??) }
    };
    let client = Client::new(service_fn(send), namespace);
    control(client, "endless-wait", |parent, client| async {
        let reconcile = timeout(LIMIT, shards::reconcile(parent, client));
        reconcile.await.map_err(io::Error::from)?.map_err(io::Error::other)
    })
    .await;
}
