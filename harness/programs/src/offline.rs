//! Runs a command in virtual time, but without a simulation. It can neither hang nor reach the network.

use std::time::Duration;

use harness_env::WallTime;
use harness_vtime::{Clock, Error, Event, Exit, Launch};

use crate::log::Log;

/// Runs a command to its end, and advances `clock`. The exit is `None` if it needs more than `limit` of virtual time.
///
/// # Errors
/// It cannot start or go on.
pub fn run_offline(
    mut launch: Launch,
    clock: &mut Clock,
    limit: Duration,
) -> Result<(Option<Exit>, Log), Error> {
    launch.offline();
    let mut child = launch.spawn()?;
    let mut log = Log::default();
    let end = clock.elapsed + limit;
    loop {
        let rest = child.advance(*clock)?;
        for event in &rest.events {
            if let Event::Line(line) = event {
                log.push(WallTime::from_unix(0).plus(clock.wall), line);
            }
        }
        let Some(deadline) = rest.deadline.filter(|at| *at <= end && rest.exit.is_none()) else {
            return Ok((rest.exit, log));
        };
        clock.wall += deadline.saturating_sub(clock.elapsed);
        clock.elapsed = clock.elapsed.max(deadline);
    }
}
