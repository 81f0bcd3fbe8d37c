//! Asks a process to stop, like `SIGTERM`.

use harness_env::host::BoxFuture;

use crate::process::Process;
use crate::process_state::ProcessId;
use crate::state::with_state;
use crate::world::{World, with_run};

impl World {
    /// Completes the process's [`Env::terminated`](harness_env::Env::terminated), or kills it if it has never called that.
    #[doc(hidden)]
    pub fn terminate(&self, process: &Process) {
        match with_run(|state| state.processes[process.id].termination.clone()) {
            Some(handler) => _ = handler.send_replace(true),
            None => self.kill(process),
        }
    }
}

pub(crate) fn subscribe(process: ProcessId) -> BoxFuture<'static, ()> {
    let receiver = with_state(|state| {
        state.processes[process].termination.get_or_insert_default().subscribe()
    });
    Box::pin(async {
        if let Some(mut receiver) = receiver {
            _ = receiver.wait_for(|is_terminated| *is_terminated).await;
        }
    })
}
