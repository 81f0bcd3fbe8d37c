//! Clients: functions that run once on a host and return a value to the test.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::FutureExt;
use harness_env::Env;
use harness_sim::{Process, ProcessId};
use tokio::sync::oneshot;

use super::launch::{Address, add_host, start_user_process};
use super::machines::machines;
use super::unit::Unit;
use super::units::units;
use crate::model::error::Result;
use crate::state;
use crate::state::report::{fail, report};

#[derive(Default)]
pub(crate) struct Clients {
    /// The host and process of each client whose result has not been asked for.
    unawaited: RefCell<BTreeMap<ProcessId, (String, Process)>>,
}

fn clients() -> Rc<Clients> {
    state::get()
}

#[track_caller]
pub(crate) fn start<T: 'static>(
    host: &str,
    main: impl AsyncFnOnce(Env) -> Result<T> + 'static,
) -> ClientResult<T> {
    if !machines().contains(host) {
        add_host(host, "");
    }
    let (sender, receiver) = oneshot::channel();
    let main = async move |env| sender.send(main(env).await).or_else(|unread| unread.map(drop));
    let process =
        start_user_process(host, host, Address::Host, Box::new(|env| main(env).boxed_local()));
    let id = process.id;
    clients().unawaited.borrow_mut().insert(id, (host.to_owned(), process.clone()));
    units().register(Unit::new(host, host, process, None));
    ClientResult { id, host: host.to_owned(), receiver }
}

/// Waits for the clients that the test never awaited, so that their assertions run.
pub(crate) async fn finish() {
    let next = || clients().unawaited.borrow_mut().pop_first();
    while let Some((_, (host, process))) = next() {
        if process.is_alive() {
            report().detail(format!("the test has returned; waiting for the client on {host}"));
            process.exited().await;
        }
    }
}

/// Makes sure that a client's error is seen: by the test, or else as a failure.
pub(crate) struct ClientResult<T> {
    id: ProcessId,
    host: String,
    receiver: oneshot::Receiver<Result<T>>,
}

impl<T> ClientResult<T> {
    pub async fn wait(mut self) -> Result<T> {
        clients().unawaited.borrow_mut().remove(&self.id);
        (&mut self.receiver).await.map_err(|_| format!("the client on {} was killed", self.host))?
    }
}

impl<T> Drop for ClientResult<T> {
    fn drop(&mut self) {
        if let Ok(Err(error)) = self.receiver.try_recv() {
            fail(error.returned_by(&self.host));
        }
    }
}
