//! Tells a failure's report which threads of real programs wait for each other.

use harness_sim::posix::unsimulated;
use harness_vtime::{Deadlock, deadlocks};

use crate::state::report::report;

const STACKS_MAX: usize = 4;

/// No program can go on afterwards.
pub(crate) fn report_deadlocks() {
    for Deadlock { host, is_certain, stacks } in unsimulated(deadlocks) {
        report().detail(match is_certain {
            true => format!("{host} is deadlocked: all its threads wait for each other"),
            false => format!("{host} seems deadlocked: several of its threads wait for locks"),
        });
        for (stack, count) in stacks.iter().filter(|(stack, _)| !stack.is_empty()).take(STACKS_MAX)
        {
            let threads = if *count == 1 {
                "1 thread waits".to_owned()
            } else {
                format!("{count} threads wait")
            };
            report().detail(format!("  {threads} in {}", stack.join(", called by ")));
        }
    }
}
