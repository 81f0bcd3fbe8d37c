//! The stream for lease keep-alives that clientv3 3.0 and 3.1 hold open from their start, even
//! without a lease (`lease.go`, `recvKeepAliveLoop`). Since 3.2, the first keep-alive opens it.
//!
//! It carries no message here. It matters because it holds a token of the quota, and is reopened at
//! the same moment as the stream of the watches. If only one token is left, the two race for it.

use std::sync::Arc;
use std::time::Duration;

use anatomy_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tonic::Status;

use super::bidi::Bidi;
use super::conn::{Conn, RETRY_PAUSE};
use super::quota::StreamKind;
use super::retry::halts;

pub(super) const PATH: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// How often this stream is reopened before that of the watches. Measured: for 56 of 100 real
/// clients of 3.1.5 after the restart of a member.
const FIRST: f64 = 0.56;
/// The time between the two streams, which is one tick of the timers.
const LEAD: Duration = Duration::from_millis(1);

/// Keeps the stream open until an error that is not temporary.
pub(super) async fn run(conn: Arc<Conn>) {
    let mut order = conn.dialler().rng("lease stream");
    while hold(&conn).await.is_err_and(|status| !halts(&status)) {
        let pause = if order.chance(FIRST) { RETRY_PAUSE - LEAD } else { RETRY_PAUSE + LEAD };
        tokio::time::sleep(pause).await;
        if let Some(race) = &conn.dialler().options.race {
            let machine = &conn.dialler().env.identity().machine;
            race.conduct((machine, conn.name()), &conn.directed).await;
        }
    }
}

async fn hold(conn: &Conn) -> Result<(), Status> {
    let mut stream: Bidi<LeaseKeepAliveRequest, LeaseKeepAliveResponse> =
        Bidi::open(conn, StreamKind::Lease, PATH).await?;
    while stream.next().await?.is_some() {}
    Ok(())
}
