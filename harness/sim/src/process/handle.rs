//! The handle of a process.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::watch;

use crate::model::exit::Exit;
use crate::model::ids::ProcessId;
use crate::state::with_state;

/// A handle of a process. It stays valid after the end of the process.
#[derive(Clone)]
pub struct Process {
    /// Identifies the process in a run; names can be used again.
    pub id: ProcessId,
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
