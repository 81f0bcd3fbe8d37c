//! Fetches the membership for a new member from the members in `initial_cluster`, one after the
//! other (etcd: `GET /members` on the peer addresses).

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use anatomy_proto::etcdserverpb::Member;
use harness_env::Env;
use tokio::time::timeout;

use super::wire::{self, HandshakeResult, Hello, Welcome};
use crate::server::config::Config;
use crate::server::endpoint::Endpoint;
use crate::server::error::Error;
use crate::server::membership::Membership;

/// Fetches the members and checks that they match `initial_cluster`. Returns them and this member's
/// id.
pub(crate) async fn join(env: &Env, config: &Config) -> Result<(Membership, u64), Error> {
    let mut last = String::from("there are no others");
    for (name, addr) in config.initial_members() {
        if addr == config.own_endpoint() {
            continue;
        }
        match ask(env, &addr, config.peer_dial_timeout()).await {
            // It waits for other members itself.
            Ok(welcome) if welcome.members.is_empty() => {
                last = format!("{name} at {addr}: it has not joined the cluster");
            }
            Ok(welcome) => return check(config, welcome),
            Err(error) => last = format!("{name} at {addr}: {error}"),
        }
    }
    Err(Error::NoPeerAnswered(last))
}

async fn ask(env: &Env, addr: &Endpoint, within: Duration) -> io::Result<Welcome> {
    let asking = async {
        let mut stream = addr.connect(env).await?;
        wire::write(&mut stream, &Hello::default()).await?;
        let welcome: Welcome = wire::read(&mut stream).await?;
        match welcome.verdict() {
            HandshakeResult::Welcome => Ok(welcome),
            other => Err(io::Error::other(format!("refused: {other:?}"))),
        }
    };
    timeout(within, asking).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

fn check(config: &Config, welcome: Welcome) -> Result<(Membership, u64), Error> {
    let there: BTreeSet<Endpoint> = welcome.members.iter().filter_map(Endpoint::of_peer).collect();
    let here: BTreeSet<Endpoint> = config.initial_members().into_iter().map(|(_, it)| it).collect();
    if there != here {
        let list = |addrs: &BTreeSet<Endpoint>| {
            addrs.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
        };
        return Err(Error::ClusterMismatch { expected: list(&there), found: list(&here) });
    }
    let mine = |member: &&Member| Endpoint::of_peer(member) == Some(config.own_endpoint());
    let Some(id) = welcome.members.iter().find(mine).map(|member| member.id) else {
        return Err(config.not_in_cluster());
    };
    let members = welcome.members.into_iter().map(|member| (member.id, member)).collect();
    Ok((Membership { id: welcome.cluster, members, removed: BTreeSet::new() }, id))
}
