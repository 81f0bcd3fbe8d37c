//! Adds and removes etcd members, as an operator does with `etcdctl member`.
//!
//! Each attempt lists the members first, because an earlier one can have succeeded without a response.

use std::time::Duration;

use harness_sim::World;

use super::cluster::{ETCD, members, set_members, start_member};
use super::etcdctl::{failed, unavailable};
use super::members::PEER_PORT;
use super::{Client, Etcdctl};
use crate::hosts::launch::add_host;
use crate::hosts::names::names;
use crate::hosts::target::{Target, checked};
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::model::error::Result;
use crate::state::report::report;
use crate::state::retry::eventually;
use crate::state::world;

const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

impl Etcdctl {
    /// Adds a member in the next zone, and returns its host name once it has joined. The host counts
    /// towards [`max_hosts`](crate::Builder::max_hosts).
    ///
    /// As in production, running clients and the apiserver keep the endpoints that they started with.
    ///
    /// # Errors
    /// etcd rejects the change, for example because a member is down, or the new member cannot join.
    pub async fn add_member(&self) -> Result<String> {
        let grown = members().grown();
        let (host, zone) = grown.hosts().pop().expect("it has a new member");
        if World::lookup(&host).is_none() {
            add_host(&host, &zone);
        }
        self.retry(|member| add(self.connect(&member), self.peer_url(&host))).await?;
        if Target::from(ETCD).hosts().contains(&host) {
            return Err("add one etcd member at a time".into());
        }
        set_members(grown.clone());
        start_member(&grown, grown.hosts().len() - 1);
        names().publish_program(ETCD);
        report().note(format!("add {host} to etcd"));
        eventually(JOIN_TIMEOUT, async || self.check_joined(&host).await).await?;
        Ok(host)
    }

    /// Removes the members that `target` selects, one after the other, and stops them for good.
    ///
    /// # Errors
    /// The target has no member, or etcd rejects the change.
    pub async fn remove_member(&self, target: impl Into<Target>) -> Result {
        let target = checked(target);
        let mut selected = target.units();
        selected.retain(|unit| unit.name == ETCD && unit.pod.is_none());
        if selected.is_empty() {
            return Err(format!("{target} is not an etcd member").into());
        }
        for unit in selected {
            // It may exit by itself before the response arrives.
            unit.is_stopping.set(true);
            let removed =
                self.retry(|it| remove(self.connect(&it), self.peer_url(&unit.host))).await;
            removed.inspect_err(|_| unit.is_stopping.set(false))?;
            units().retire(&unit.process());
            set_members(members().without(&unit.host));
            names().publish_program(ETCD);
        }
        report().note(format!("remove {target} from etcd"));
        Ok(())
    }

    fn peer_url(&self, host: &str) -> String {
        format!("http://{}:{PEER_PORT}", world().ip(host))
    }

    async fn check_joined(&self, host: &str) -> Result {
        let members = members().responsive(&user_code().env(), world(), STATUS_TIMEOUT).await;
        match members.iter().any(|member| member.host == host && member.knows_leader) {
            true => Ok(()),
            false => Err(unavailable(&format!("{host} has not joined"))),
        }
    }
}

async fn add(client: Client, url: String) -> Result {
    if member_id(&client, &url).await?.is_none() {
        client.member_add(vec![url]).await.map_err(failed)?;
    }
    Ok(())
}

async fn remove(client: Client, url: String) -> Result {
    if let Some(id) = member_id(&client, &url).await? {
        client.member_remove(id).await.map_err(failed)?;
    }
    Ok(())
}

async fn member_id(client: &Client, url: &str) -> Result<Option<u64>> {
    let members = client.member_list().await.map_err(failed)?.members;
    Ok(members.iter().find(|it| it.peer_ur_ls.iter().any(|it| it == url)).map(|it| it.id))
}
