//! Saves and restores a backup, as an operator does with `etcdctl snapshot`.

use std::sync::Arc;

use harness_sim::Exit;
use mini_etcd::server::restore_backup;

use super::Etcdctl;
use super::cluster::{ETCD, members, set_members};
use super::etcdctl::failed;
use super::members::CLIENT_PORT;
use crate::hosts::target::Target;
use crate::hosts::units::units;
use crate::model::error::Result;
use crate::state::report::report;
use crate::state::world;

/// The keys and leases of etcd at one revision. See [`Etcdctl::backup`].
#[derive(Clone)]
pub struct Backup(Arc<[u8]>);

impl std::fmt::Debug for Backup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Backup({} bytes)", self.0.len())
    }
}

impl Etcdctl {
    /// Takes a backup from the leader, or else from any member that responds.
    ///
    /// # Errors
    /// No member responds.
    pub async fn backup(&self) -> Result<Backup> {
        let file = self.retry(|member| async move {
            let endpoint = (world().ip(&member.host), CLIENT_PORT).into();
            self.connect(&member).snapshot(endpoint).await.map_err(failed)
        });
        let backup = Backup(file.await?.into());
        report().note("back up etcd".to_owned());
        Ok(backup)
    }

    /// Kills all members, restores a backup on each, and starts them as a new cluster with the same addresses. Returns
    /// when that has a leader.
    ///
    /// The revision goes back to that of the backup. Clients are not restarted, so their watches wait for revisions that
    /// lie in the future again.
    ///
    /// # Errors
    /// A member's host has no power, its disk fails, or the new cluster elects no leader.
    pub async fn restore(&self, backup: &Backup) -> Result {
        let (etcd, running) = (members().restored(), Target::from(ETCD).units());
        let addresses = etcd.addresses(world());
        if let Some((_, host)) = addresses.iter().find(|(_, host)| !world().has_power(host)) {
            return Err(format!("cannot restore the backup on {host}, which has no power").into());
        }
        report().note("restore etcd from its backup".to_owned());
        running.iter().for_each(|unit| world().kill(&unit.process()));
        for (index, (_, host)) in addresses.iter().enumerate() {
            let (config, file) = (etcd.config(&addresses, index), backup.0.clone());
            // Each name of a program has its own directory on a disk.
            let process = world().start(host, ETCD, async move |env| {
                restore_backup(&env, &config, &file).await.map_err(|error| error.to_string())
            });
            match process.exited().await {
                Exit::Returned(Ok(())) => {}
                exit => return Err(format!("cannot restore the backup on {host}: {exit:?}").into()),
            }
        }
        set_members(etcd);
        for unit in &running {
            // The end of a fault can have started it from its old directory.
            world().kill(&unit.process());
            units().relaunch(unit);
        }
        self.leader().await.map(drop)
    }
}
