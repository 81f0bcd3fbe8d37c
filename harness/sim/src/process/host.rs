//! Implements [`harness_env::Host`] for a simulated process.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness_env::host::{BoxFuture, Host, Identity, SchedulingPoint};
use harness_env::luck::{Luck, Purpose};
use harness_env::net::DatagramPort;
use harness_env::{Disk, Listener, Stream, WallTime, rng};
use tokio::task::AbortHandle;

use super::program_driver::Driving;
use super::task::ProcessTask;
use super::{own_task, stalls};
use crate::io::tcp::socket;
use crate::io::{disk, udp};
use crate::model::ids::{MachineId, ProcessId};
use crate::state::current::is_driving;
use crate::state::hooks::with_libc;
use crate::state::{io_events, with_state};
use crate::thread::handoff::on_run_thread;
use crate::thread::luck;

/// The machine as one process sees it. The state is in the thread-local of the run.
pub(crate) struct SimHost {
    pub process: ProcessId,
    pub machine: MachineId,
    pub identity: Identity,
    /// The key of the process's random streams.
    pub key: u64,
    /// Whether its tasks [drive a real program](crate::program_driver).
    pub is_driver: bool,
}

impl Host for SimHost {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn spawn(&self, future: BoxFuture<'static, ()>) -> AbortHandle {
        spawn_in(self.process, if self.is_driver { Box::pin(Driving::new(future)) } else { future })
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Box::pin(socket::listen(self.process, addr))
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let SimHost { process, identity: Identity { ip, .. }, .. } = *self;
        Box::pin(async move {
            io_events::stop_if_interrupted().await;
            let stream = socket::connect(process, route(process, ip, addr)?).await?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }

    fn bind_datagrams(&self, port: u16) -> io::Result<Box<dyn DatagramPort>> {
        udp::bind(self.process, SocketAddr::new(self.identity.ip, port))
    }

    fn disk(&self) -> Arc<dyn Disk> {
        Arc::new(disk::SimDisk::new(self.machine, &self.identity.process))
    }

    fn wall(&self) -> WallTime {
        with_state(|state| state.wall(state.machines[self.machine].skew)).unwrap_or_default()
    }

    fn stream(&self, name: &str) -> u64 {
        rng::derive(self.key, name)
    }

    fn luck(&self, purpose: Purpose) -> Option<Luck> {
        Some(luck::of_machine(self.machine, purpose))
    }

    fn use_cpu(&self, cpu: Duration) -> BoxFuture<'static, ()> {
        let machine = self.machine;
        Box::pin(async move {
            let until = with_state(|state| {
                let now = tokio::time::Instant::now();
                state.machines[machine].book(now, cpu)
            });
            if let Some(Some(until)) = until {
                tokio::time::sleep_until(until).await;
            }
        })
    }

    fn terminated(&self) -> BoxFuture<'static, ()> {
        on_run_thread(|| await_termination(self.process))
    }

    fn preemption(&self) -> f64 {
        with_state(|state| state.preemption).unwrap_or(0.0)
    }

    fn stall(&self, point: SchedulingPoint<'_>) -> Option<BoxFuture<'static, ()>> {
        stalls::LISTENER.get()?(self.process, point)
    }
}

/// Returns the wire address for a connection.
fn route(process: ProcessId, from: IpAddr, to: SocketAddr) -> io::Result<SocketAddr> {
    if let Some(routed) = with_libc(|layer| layer.route(process, from, to)) {
        return routed;
    }
    // Even without that layer, a real program reaches the other programs of its host through loopback.
    if !is_driving() || !to.ip().is_loopback() || socket::has_listener(process, to) {
        Ok(to)
    } else if to.is_ipv4() {
        Ok(SocketAddr::new(from, to.port()))
    } else {
        Err(io::ErrorKind::ConnectionRefused.into())
    }
}

/// Starts a task of a process. If the process is dead, the task is dropped at once.
pub(crate) fn spawn_in(process: ProcessId, future: BoxFuture<'static, ()>) -> AbortHandle {
    let task = with_state(|state| {
        let process = state.process_mut(process).filter(|p| p.is_alive())?;
        process.next_task += 1;
        Some(process.next_task)
    })
    .flatten();
    let wrapped = ProcessTask::new(process, task.unwrap_or(0), future);
    let handle = own_task::spawn(wrapped);
    match task {
        Some(task) => {
            with_state(|state| {
                if let Some(process) = state.process_mut(process) {
                    process.tasks.insert(task, handle.clone());
                }
            });
        }
        None => handle.abort(),
    }
    handle
}

fn await_termination(process: ProcessId) -> BoxFuture<'static, ()> {
    let receiver = with_state(|state| {
        state.processes[process].termination.get_or_insert_default().subscribe()
    });
    Box::pin(async {
        if let Some(mut receiver) = receiver {
            _ = receiver.wait_for(|is_terminated| *is_terminated).await;
        }
    })
}
