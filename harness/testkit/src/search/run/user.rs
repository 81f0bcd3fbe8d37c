//! The processes of workloads and checks.

use std::time::Duration;

use harness_sim::{Exit, Process, World};
use tokio::time::timeout;

use super::injector::Injector;

/// Waits for the result of a process, which has the time `limit` after its start and after the last fault.
pub(crate) async fn run_to_end(
    world: World,
    process: &Process,
    limit: Duration,
    injector: &Injector,
) -> Result<(), String> {
    let start = world.now();
    while let Some(left) = (start.max(injector.end()) + limit).checked_sub(world.now())
        && !left.is_zero()
    {
        match timeout(left, process.exited()).await {
            Ok(Exit::Returned(result)) => return result,
            Ok(Exit::Crashed(message) | Exit::Unsupported(message)) => return Err(message),
            Ok(exit @ (Exit::Killed | Exit::PowerLost)) => return Err(format!("{exit:?}")),
            Err(_) => {}
        }
    }
    world.kill(process);
    Err(format!("timed out after {limit:?}"))
}
