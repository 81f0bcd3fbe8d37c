//! Runs a program as a host, tells when it is ready, and replaces it.

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use tokio::sync::watch;

use super::Program;
use super::driver::{self, Purpose};
use super::drives::{Programs, programs};
use super::start::Start;
use crate::faults::process::{GRACE, Stopper, stop_gracefully};
use crate::hosts::launch::{erase, start_host};
use crate::hosts::units::units;
use crate::state;
use crate::state::report::report;

/// The start of a program. Awaiting it waits until the program accepts TCP connections from other
/// hosts and has nothing left to do, or until it has exited successfully.
#[derive(Debug)]
#[non_exhaustive]
pub struct Starting(pub(super) watch::Receiver<Start>);

impl IntoFuture for Starting {
    type Output = ();
    type IntoFuture = LocalBoxFuture<'static, ()>;

    fn into_future(self) -> Self::IntoFuture {
        let Starting(mut start) = self;
        if let Some(programs) = state::find::<Programs>() {
            programs.awaited.borrow_mut().push(start.clone());
        }
        async move { _ = start.wait_for(|start| start.is_ready).await }.boxed_local()
    }
}

#[track_caller]
pub(crate) fn start(name: &str, zone: &str, program: Program) -> Starting {
    let host = name.to_owned();
    let main = erase(async move |env| {
        let program = programs().hosts.borrow()[&host].clone();
        let start = programs().starts.borrow()[&host].clone();
        let result = driver::run(&program, &env, Purpose::Host(&start)).await.map(drop);
        start.send_modify(|start| start.end(result.as_ref().err().map(|error| error.message())));
        result
    });
    start_host(name, zone, main);
    install(name, program)
}

/// Sets what the host runs from its next start on.
fn install(host: &str, program: Program) -> Starting {
    let (start, starting) = watch::channel(Start::new(host, &program));
    programs().starts.borrow_mut().insert(host.to_owned(), Rc::new(start));
    programs().hosts.borrow_mut().insert(host.to_owned(), program);
    Starting(starting)
}

pub(crate) async fn replace(host: &str, mut program: Program) {
    let start = programs().starts.borrow().get(host).cloned();
    let Some((start, unit)) = start.zip(units().of_host(host)) else {
        panic!("{host:?} is not the host of a `sim.program`")
    };
    report().note(format!("replace {host}"));
    // A worker without a port never becomes ready.
    let gets_ready =
        start.borrow().is_ready || program.port.is_some() || program.ready_line.is_some();
    program.content.preparation.clear();
    // A fault can restart the host meanwhile.
    let starting = install(host, program);
    unit.is_stopping.set(true);
    stop_gracefully(unit.process(), GRACE, Stopper::Test).await;
    units().relaunch(&unit);
    if gets_ready {
        starting.await;
    }
}

/// Explains why the programs that the test has awaited are not ready, one per line.
pub(crate) fn describe_starts() -> String {
    let programs = programs();
    let awaited = programs.awaited.borrow();
    let starts = awaited.iter().map(watch::Receiver::borrow);
    starts.filter(|start| !start.is_ready).map(|start| start.describe()).collect()
}
