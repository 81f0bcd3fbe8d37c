//! Starts, signals and inspects processes.

use std::time::Duration;

use std::future::Future;
use std::net::IpAddr;

use harness_env::Env;

use super::World;
use crate::model::exit::Exit;
use crate::model::fault::{Fault, PointFault};
use crate::model::ids::ProcessId;
use crate::model::record::ComponentState;
use crate::posix::{environment, jobs};
use crate::process::handle::Process;
use crate::process::lifecycle::{Program, end_process, start_process};
use crate::state::process::{RunState, Series};
use crate::state::{current, with_run};

impl World {
    /// Starts a program at the address of a machine.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn start<F>(
        &self,
        machine: &str,
        name: &str,
        program: impl FnOnce(Env) -> F + Send + 'static,
    ) -> Process
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let ip = self.ip(machine);
        self.start_at(machine, name, ip, program)
    }

    /// Starts a program at a pod address of a machine. No other process can have the address. On a
    /// machine without power, the process ends at once.
    ///
    /// # Panics
    /// If there is no such machine, or the address belongs to another machine or is in use.
    pub fn start_at<F>(
        &self,
        machine: &str,
        name: &str,
        ip: IpAddr,
        program: impl FnOnce(Env) -> F + Send + 'static,
    ) -> Process
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        start_process(machine, name, ip, Series::Main, Box::new(|env| Box::pin(program(env))))
    }

    /// As [`World::start`], but uses a separate incarnation counter for `name`. The process therefore does not
    /// change the random streams of a later process with the same name.
    ///
    /// # Panics
    /// If there is no such machine.
    pub fn start_aside<F>(
        &self,
        machine: &str,
        name: &str,
        program: impl FnOnce(Env) -> F + Send + 'static,
    ) -> Process
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let ip = self.ip(machine);
        start_process(machine, name, ip, Series::Aside, Box::new(|env| Box::pin(program(env))))
    }

    /// Starts a container at the address that another process holds for its pod.
    pub fn start_in_pod(&self, machine: &str, name: &str, ip: IpAddr, program: Program) -> Process {
        start_process(machine, name, ip, Series::InPod, program)
    }

    /// Kills a process (`SIGKILL`). The kernel closes its sockets.
    pub fn kill(&self, process: &Process) {
        if process.is_alive() {
            with_run(|state| state.record_fault(Fault::Point(PointFault::Kill), 1));
            end_process(process.id, Exit::Killed);
        }
    }

    /// Completes the process's [`Env::terminated`](harness_env::Env::terminated), or kills it if it has never called that.
    pub fn terminate(&self, process: &Process) {
        match with_run(|state| state.processes[process.id].termination.clone()) {
            Some(handler) => _ = handler.send_replace(true),
            None => self.kill(process),
        }
    }

    /// Pauses a process (`SIGSTOP`). Its kernel still acknowledges packets.
    pub fn pause(&self, process: &Process) {
        jobs::note_stop(process.id);
        let now = self.now();
        with_run(|state| {
            if let Some(process) = state.process_mut(process.id)
                && process.run_state == RunState::Running
            {
                process.run_state = RunState::Paused;
                process.paused_at = now;
                let (machine, name) = (process.machine, process.name.clone());
                state.record_state(machine, &name, ComponentState::Paused);
            }
        });
    }

    /// Returns whether a process is paused.
    pub fn is_paused(&self, process: &Process) -> bool {
        with_run(|state| {
            state.process(process.id).is_some_and(|it| it.run_state == RunState::Paused)
        })
    }

    /// Returns when a disk fault has last failed a call of a process. Its pauses since then move that moment.
    pub fn last_disk_error(&self, process: ProcessId) -> Option<Duration> {
        with_run(|state| state.process(process)?.last_disk_error)
    }

    /// Resumes a paused process (`SIGCONT`).
    pub fn resume(&self, process: &Process) {
        let now = self.now();
        let parked = with_run(|state| match state.process_mut(process.id) {
            Some(process) if process.run_state == RunState::Paused => {
                process.run_state = RunState::Running;
                process.last_disk_error =
                    process.last_disk_error.map(|at| at + (now - process.paused_at));
                let parked = std::mem::take(&mut process.parked);
                let (machine, name) = (process.machine, process.name.clone());
                state.record_state(machine, &name, ComponentState::Running);
                parked
            }
            _ => Vec::new(),
        });
        for waker in parked {
            waker.wake();
        }
    }

    /// Lets the TCP reads of `process` return only a part of what has arrived.
    pub fn split_reads(&self, process: &Process) {
        with_run(|state| state.processes[process.id].split_reads());
    }

    /// Lets the tasks of `process` yield at tokio's locks and channels even if these are ready.
    pub fn yield_at_locks(&self, process: &Process) {
        with_run(|state| state.processes[process.id].yield_at_locks());
    }

    /// Lets the seed decide the order of the ready tasks of `process`.
    pub fn shuffle_tasks(&self, process: &Process) {
        with_run(|state| state.processes[process.id].shuffle_tasks());
    }

    /// Makes `std::env::vars` include these variables while a process runs.
    ///
    /// # Panics
    /// If the run shares its process with other tests.
    pub fn list_variables(&self, process: ProcessId, variables: &[(String, String)]) {
        environment::list(process, variables);
    }

    /// Returns whether the running process was killed in the middle of this poll.
    pub fn is_caller_dead(&self) -> bool {
        current::is_dead()
    }

    /// Returns the [id](crate::Process::id) of the running process, or `None` in the director.
    pub fn current_process(&self) -> Option<ProcessId> {
        current::process()
    }

    /// Returns whether a process has ever had a TCP socket.
    pub fn has_used_tcp(&self, process: ProcessId) -> bool {
        with_run(|state| state.processes[process].next_socket > 0)
    }

    /// Returns whether a process survives [`World::terminate`] for a while.
    pub fn handles_termination(&self, process: ProcessId) -> bool {
        with_run(|state| state.processes[process].termination.is_some())
    }
}
