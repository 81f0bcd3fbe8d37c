//! The lease workload: clients that keep a lease alive, and check that etcd keeps it too.
//!
//! A renewal that succeeds promises the lease for its time to live, counted from the request. A lease that is gone
//! sooner is a violation. Expiry is none: without a quorum or a connection, no renewal succeeds.

use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::client_context::ClientContext;
use super::session::Session;

/// The name of the violation.
const NAME: &str = "lease";
const TTL: Duration = Duration::from_secs(5);
/// How long a client waits for one member. It has several tries before its lease expires.
const TRY: Duration = Duration::from_secs(1);

/// Renews leases until dropped.
pub(crate) async fn run(context: ClientContext) -> Result<(), String> {
    let ClientContext { env, number, pause, endpoints, history, .. } = context;
    let session = Session::new(&env, &format!("lease {number}"), &endpoints, TRY);
    loop {
        sleep(pause).await;
        let mut renewed = Instant::now();
        let grant = pb::LeaseGrantRequest { ttl: TTL.as_secs() as i64, id: 0 };
        let Ok(lease) = session.call(|client| async move { client.lease_grant(grant).await }).await
        else {
            continue;
        };
        loop {
            sleep(pause).await;
            let asked = Instant::now();
            let renewal = session.call(|client| async move {
                match client.lease_keep_alive(lease.id).await {
                    Err(error) if error.code() == Some(Code::NotFound) => Ok(false),
                    answer => answer.map(|_| true),
                }
            });
            match renewal.await {
                Ok(true) => renewed = asked,
                Ok(false) => break,
                Err(_) => {}
            }
        }
        if renewed.elapsed() < TTL {
            let (at, since) = (history.moment().at.as_secs_f64(), renewed.elapsed().as_secs_f64());
            let text = format!(
                "at {at:.3} s the lease of client {number} is gone, {since:.1} s after it was renewed for {TTL:?}"
            );
            history.record_violation(NAME, text, false);
        }
    }
}
