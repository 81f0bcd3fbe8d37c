//! Adds hosts, and starts the test and the user's functions on them.

use std::future::pending;
use std::net::IpAddr;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use harness_env::Env;
use harness_sim::Process;
use send_wrapper::SendWrapper;
use tokio::sync::oneshot;
use tokio::task::LocalSet;

use super::disk_errors::DiskErrors;
use super::machines::machines;
use super::names::names;
use super::system::{Observer, SimSystem};
use super::target::target_names;
use super::unit::Unit;
use super::units::units;
use super::user_code::user_code;
use super::variables::variables;
use crate::model::error::Result;
use crate::model::naming::{TEST_HOST, check_name, process_label};
use crate::state::report::fail;
use crate::state::{config, world};

/// A user's function that can be started repeatedly.
pub(crate) type Main = Rc<dyn Fn(Env) -> LocalBoxFuture<'static, Result>>;

pub(crate) fn erase(main: impl AsyncFn(Env) -> Result + 'static) -> Main {
    let main = Rc::new(main);
    Rc::new(move |env| {
        let main = main.clone();
        async move { main(env).await }.boxed_local()
    })
}

pub(crate) type OnceMain = Box<dyn FnOnce(Env) -> LocalBoxFuture<'static, Result>>;

/// Where a process gets its IP address from.
pub(crate) enum Address {
    Host,
    Own(IpAddr),
    /// Another process holds it for all containers of a pod.
    #[cfg_attr(not(feature = "kubernetes"), expect(dead_code, reason = "only Kubernetes has pods"))]
    Sandbox(IpAddr),
}

/// Starts the process that owns the test's sockets.
pub(crate) async fn start_test_process(observer: Rc<dyn Observer>) -> Result {
    let (sender, env) = oneshot::channel();
    let process = world().start(TEST_HOST, TEST_HOST, async |env| {
        _ = sender.send(env);
        pending().await
    });
    world().set_system(SimSystem::new(process.id, observer));
    apply_variations(&process);
    _ = user_code().test_process.set(process);
    let env = env.await?;
    _ = user_code().test_env.set(env);
    Ok(())
}

/// Panics unless `name` can be given to a new host or Service.
#[track_caller]
pub(crate) fn check_new_name(name: &str) {
    check_name(name);
    let is_taken =
        name == "localhost" || target_names().contains(name) || names().is_published(name);
    assert!(!is_taken, "the name {name:?} is already in use");
}

#[track_caller]
pub(crate) fn add_host(name: &str, zone: &str) {
    check_new_name(name);
    machines().add(name, zone);
}

/// Adds a host that runs `main` after each start.
#[track_caller]
pub(crate) fn start_host(name: &str, zone: &str, main: Main) {
    add_host(name, zone);
    let host = name.to_owned();
    units().start(name, name, move || {
        let main = main.clone();
        machines().start_on(&host, |moved| {
            let address = moved.map_or(Address::Host, Address::Own);
            start_user_process(&host, &host, address, Box::new(move |env| main(env)))
        })
    });
}

/// Starts the user's code. It need not be `Send`, because a run has a single thread.
pub(crate) fn start_user_process(
    host: &str,
    name: &str,
    address: Address,
    main: OnceMain,
) -> Process {
    let main = SendWrapper::new(main);
    let program = move |env| SendWrapper::new(run_user_code(main.take(), env)).boxed();
    let process = match address {
        Address::Host => world().start(host, name, program),
        Address::Own(ip) => world().start_at(host, name, ip, program),
        Address::Sandbox(ip) => world().start_in_pod(host, name, ip, Box::new(program)),
    };
    if config().shuffles_tasks {
        world().shuffle_tasks(&process);
    }
    apply_variations(&process);
    process
}

/// Applies the schedule's options to a process with the user's code.
fn apply_variations(process: &Process) {
    let Some(schedule) = &config().schedule else { return };
    if schedule.splits_reads {
        world().split_reads(process);
    }
    if schedule.yields_at_locks {
        world().yield_at_locks(process);
    }
}

async fn run_user_code(main: OnceMain, env: Env) -> Result<(), String> {
    let label = process_label(&env.identity().machine, &env.identity().process);
    user_code().add_caller(&env);
    if let Some(unit) = units().caller() {
        variables().list(&unit);
    }
    let disk_errors = units().caller().map(|unit| DiskErrors::from_now(&unit));
    let Err(error) = LocalSet::new().run_until(main(env)).await else { return Ok(()) };
    let restarts = |unit: Rc<Unit>| {
        // Exiting is the right response to a disk that does not work.
        unit.has_met_disk_error
            .set(!unit.is_client() && disk_errors.is_some_and(|it| it.are_recent()));
        units().restarts(&unit)
    };
    if world().is_caller_dead() || units().caller().is_some_and(restarts) {
        return Err(error.message().to_owned());
    }
    fail(error.returned_by(&label));
    Ok(())
}

/// Fails the run if a setting is for a host or program that never existed.
pub(crate) fn check_settings() {
    let known = target_names();
    let owners = [units().configured_names(), variables().owners()].concat();
    if let Some(name) = owners.iter().find(|name| !known.contains(*name)) {
        fail(format!(
            "`set_var`, `restart_on_error` or `allow_worker_crashes` names the unknown host or program {name:?}; expected one of {known:?}"
        ));
    }
}
