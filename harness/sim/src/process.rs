//! The handle of a process, and the end of a process.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::watch;

use crate::process_state::{Exit, ProcessId, RunState};
use crate::state::with_state;
use crate::tcp::close::close;
use crate::{current, posix};

/// A handle of a process. It stays valid after the end of the process.
#[derive(Clone)]
pub struct Process {
    /// Identifies the process in a run; names can be used again.
    pub id: usize,
    pub(crate) exit: watch::Receiver<Option<Exit>>,
}

impl Process {
    /// Waits for the end of the process.
    pub async fn exited(&self) -> Exit {
        let mut exit = self.exit.clone();
        match exit.wait_for(Option::is_some).await {
            Ok(exit) => exit.clone().expect("wait_for returned a value"),
            Err(_) => Exit::Killed,
        }
    }

    /// Returns how the process ended, or `None` if it has not ended.
    pub fn exit(&self) -> Option<Exit> {
        self.exit.borrow().clone()
    }

    /// Lets the process probe each idle connection that it opens to `server` from now on (TCP
    /// keepalive). The connection ends after ten intervals without an answer, or if the server no
    /// longer knows it.
    pub fn keepalive(&self, server: SocketAddr, interval: Duration) {
        with_state(|state| state.process_mut(self.id)?.keepalive.insert(server, interval));
    }

    /// Returns whether the process has not ended.
    pub fn is_alive(&self) -> bool {
        self.exit.borrow().is_none()
    }
}

/// Ends a process. It closes the sockets before it drops the tasks, because the order in which
/// tokio drops tasks differs between runs.
pub(crate) fn end_process(id: ProcessId, exit: Exit) {
    let taken = with_state(|state| {
        let process = state.process_mut(id).filter(|process| process.is_alive())?;
        process.run_state = RunState::Dead;
        let exit = process.refused_call.take().map_or(exit, Exit::Unsupported);
        let sockets = std::mem::take(&mut process.sockets);
        let tasks = std::mem::take(&mut process.tasks);
        process.parked.clear();
        let (machine, ip, name) = (process.machine, process.ip, process.name.clone());
        let exit_sender = process.exit.clone();
        state.record_state(machine, &name, exit.state());
        Some((exit, sockets, tasks, machine, ip, name, exit_sender))
    });
    let Some(Some((exit, sockets, tasks, machine, ip, name, exit_sender))) = taken else { return };
    for slot in sockets.into_values() {
        if let Some(slot) = slot.upgrade() {
            close(&slot);
        }
    }
    posix::release_locks(id);
    posix::note_stop(id);
    for task in tasks.into_values() {
        task.abort();
    }
    let machine_name = with_state(|state| {
        if state.holders.get(&ip) == Some(&id) {
            state.holders.remove(&ip);
        }
        state.machines[machine].name.clone()
    })
    .unwrap_or_default();
    if let Exit::Crashed(message) | Exit::Unsupported(message) = &exit {
        current::as_world(|| {
            let summary = format!("{name} on {machine_name} crashed");
            tracing::info!(
                kind = "process.crashed",
                on = %machine_name,
                process = %name,
                meta.summary = summary,
                meta.detail = %message,
                "{summary}: {message}"
            );
        });
    }
    exit_sender.send_replace(Some(exit));
}
