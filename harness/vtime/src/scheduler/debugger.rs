//! Hands a program to a debugger at the end of a run, just before its processes are killed.
//!
//! A thread can have only one tracer, so the scheduler stops every thread and detaches from it. The program executes
//! no further instruction, and cannot continue in virtual time.

use std::cell::RefCell;
use std::time::Duration;

use rustix::io::Errno;

use super::Scheduler;
use super::census::PATIENCE_MIN;
use super::thread::{Parked, State, Thread};
use crate::clock::real_time;
use crate::kernel::{Reply, await_stop};

/// The real time that the threads have to reach a stop.
const STOP_LIMIT: Duration = Duration::from_secs(10);

/// Gets the ID and the name of a stopped process, and returns when it may be killed.
type Debugger = Box<dyn Fn(i32, &str)>;

thread_local! {
    static DEBUGGERS: RefCell<Vec<(String, Debugger)>> = const { RefCell::new(Vec::new()) };
}

/// From now on, whenever this thread drops a program with this host name, calls `debugger` for each of its processes.
pub fn debug_on_drop(hostname: String, debugger: impl Fn(i32, &str) + 'static) {
    DEBUGGERS.with_borrow_mut(|all| all.push((hostname, Box::new(debugger))));
}

impl Scheduler {
    pub(super) fn run_debuggers(&self) {
        // A program can also be dropped while its thread exits.
        let _ = DEBUGGERS.try_with(|all| {
            let all = all.borrow();
            let own = Vec::from_iter(all.iter().filter(|it| it.0 == self.settings.shared.hostname));
            if own.is_empty() || !self.is_traced {
                return;
            }
            self.detach();
            for thread in &self.threads {
                if thread.task.tid == thread.pid && thread.task.state() == Some('T') {
                    let name = self.processes[&thread.pid].name();
                    own.iter().for_each(|(_, debugger)| debugger(thread.pid, &name));
                }
            }
        });
    }

    fn detach(&self) {
        for thread in &self.threads {
            thread.tracee().interrupt();
            // A thread that waits for our reply cannot stop before it has one.
            if let State::Calling(call) | State::Parked(Parked { call: Some(call), .. }) =
                &thread.state
            {
                self.listener.reply(call.id, Reply::Fail(Errno::INTR));
            }
        }
        self.await_state('t');
        self.threads.iter().for_each(|thread| thread.tracee().detach_stopped());
        self.await_state('T');
    }

    /// Waits until every living thread has this state in /proc.
    fn await_state(&self, wanted: char) {
        let end = real_time() + STOP_LIMIT;
        let is_late =
            |it: &Thread| it.task.state().is_some_and(|now| ![wanted, 'Z'].contains(&now));
        while self.threads.iter().any(is_late) && real_time() < end {
            await_stop(PATIENCE_MIN * 10);
        }
    }
}
