//! Runs a program as a host, and tells when it is ready.

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use tokio::sync::watch;

use super::Program;
use super::driver::{self, Purpose};
use super::drives::{Programs, programs};
use super::start::Start;
use crate::hosts::launch::{erase, start_host};
use crate::state;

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
    let (start, starting) = watch::channel(Start::new(name, &program));
    let own = program.clone();
    let main = erase(async move |env| {
        let result = driver::run(&program, &env, Purpose::Host(&start)).await.map(drop);
        start.send_modify(|start| start.end(result.as_ref().err().map(|error| error.message())));
        result
    });
    start_host(name, zone, main);
    programs().hosts.borrow_mut().insert(name.to_owned(), own);
    Starting(starting)
}

/// Explains why the programs that the test has awaited are not ready, one per line.
pub(crate) fn describe_starts() -> String {
    let programs = programs();
    let awaited = programs.awaited.borrow();
    let starts = awaited.iter().map(watch::Receiver::borrow);
    starts.filter(|start| !start.is_ready).map(|start| start.describe()).collect()
}
