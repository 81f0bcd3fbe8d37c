//! Stops a member: closes the connections of its clients as the emulated release of etcd does
//! ([`Disconnect`]), and transfers its leadership to the member with the longest connection.

use std::time::Duration;

use tokio::time::timeout;

use super::shared::Shared;
use crate::profile::Disconnect;

/// Stops a member. Connections that are still open close when the caller drops them.
pub(crate) async fn stop(shared: &Shared, connections: impl Future<Output = ()>) {
    match shared.config.profile.disconnect() {
        Disconnect::AtExit => {}
        Disconnect::AtOnce => shared.stopping.set(true),
        // With TLS, the graceful stop of 3.2.9 panics at the first open call (etcd-io/etcd#8916).
        // The watches of an apiserver are always open.
        Disconnect::Gracefully(_) if shared.config.secure_port.is_some() => return,
        Disconnect::Gracefully(limit) => {
            shared.stopping.set(true);
            // Calls that did not finish end with the process.
            drop(timeout(limit, connections).await);
        }
    }
    hand_over(shared, shared.config.request_timeout()).await;
}

async fn hand_over(shared: &Shared, within: Duration) {
    if !shared.is_leader() {
        return;
    }
    let candidate = {
        let state = shared.state();
        let voters = state.membership.voters();
        let connected = voters
            .filter_map(|member| Some((shared.transport.active_since(member.id)?, member.id)));
        connected.min()
    };
    if let Some((_, to)) = candidate
        && shared.transfer_leader(to, within).await.is_err()
    {
        tracing::debug!(kind = "etcd.transfer.failed", to, "leadership transfer timed out");
    }
}
