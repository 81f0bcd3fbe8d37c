//! Starts and ends processes.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use harness_env::host::{BoxFuture, Identity};
use harness_env::{Env, rng};
use tokio::sync::watch;

use super::handle::Process;
use super::host::{SimHost, spawn_in};
use super::refused_call;
use crate::io::tcp::close::close;
use crate::io::tcp::probe::purge_connections;
use crate::model::exit::Exit;
use crate::model::ids::ProcessId;
use crate::model::record::ComponentState;
use crate::state::hooks::with_libc;
use crate::state::process::{ProcessState, RunState, Series};
use crate::state::{current, with_run, with_state};
use crate::thread::entropy::Source;
use crate::thread::watchdog;

pub(crate) type Program = Box<dyn FnOnce(Env) -> BoxFuture<'static, Result<(), String>> + Send>;

/// On a machine without power, the process ends at once.
pub(crate) fn start_process(
    machine: &str,
    name: &str,
    ip: IpAddr,
    series: Series,
    program: Program,
) -> Process {
    let (exit, watcher) = watch::channel(None);
    let (id, host, is_powered, has_own_ip) = with_run(|state| {
        let index = state.machine(machine);
        assert_eq!(state.by_ip.get(&ip), Some(&index), "{ip} is not an address of {machine}");
        let id = ProcessId(state.processes.len());
        let incarnation = state.incarnations.entry((index, name.to_owned(), series)).or_default();
        let nth = *incarnation;
        *incarnation += 1;
        let machine = &state.machines[index];
        let mut key = rng::derive(rng::derive(state.seed, "process"), &machine.name);
        key = rng::derive_n(rng::derive(key, name), nth);
        if series == Series::Aside {
            key = rng::derive(key, "aside");
        }
        let identity = Identity {
            machine: machine.name.clone(),
            zone: machine.zone.clone(),
            process: name.to_owned(),
            incarnation: nth,
            ip,
        };
        let (is_powered, has_own_ip) =
            (machine.powered, machine.ip != ip && series != Series::InPod);
        state.processes.push(ProcessState {
            machine: index,
            name: name.to_owned(),
            ip,
            run_state: RunState::Running,
            tasks: BTreeMap::new(),
            next_task: 0,
            sockets: BTreeMap::new(),
            next_socket: 0,
            keepalive: BTreeMap::new(),
            parked: Vec::new(),
            source: Source { random: rng::derive(key, "entropy"), skew: machine.skew },
            refused_call: None,
            last_disk_error: None,
            paused_at: Default::default(),
            task_order: None,
            read_sizes: None,
            budgets: None,
            termination: None,
            exit,
        });
        let host = SimHost { process: id, machine: index, identity, key, is_driver: false };
        (id, host, is_powered, has_own_ip)
    });
    let process = Process { id, exit: watcher };
    watchdog::add_process(id, &host.identity);
    if !is_powered {
        end_process(id, Exit::PowerLost);
        return process;
    }
    if has_own_ip {
        // Connections of the previous process at this address may still exist.
        purge_connections(&[ip]);
        with_run(|state| {
            let was = state.holders.insert(ip, id);
            assert!(was.is_none(), "{ip} is in use by another process");
            state.retry_unblocked();
        });
    }
    with_run(|state| state.record_state(host.machine, name, ComponentState::Running));
    let env = Env::new(Arc::new(host));
    spawn_in(
        id,
        Box::pin(async move {
            let result = program(env).await;
            // A refused thread must be noticed even if it was quick enough for the program to return.
            refused_call::is_refused(id);
            end_process(id, Exit::Returned(result));
        }),
    );
    process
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
    with_libc(|layer| layer.on_exit(id));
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
