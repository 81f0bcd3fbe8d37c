//! Clients: functions that run once on a host and return a value to the test.

use futures_util::FutureExt;
use tokio::sync::oneshot;

use crate::hosts::Address;
use crate::unit::Unit;
use crate::{Env, Result, Sim};

impl Sim {
    /// Starts `main` on a host, which is added unless it exists, and returns a future of its result.
    ///
    /// The client starts immediately, so the test can inject faults before it awaits the result. It
    /// is never restarted. If the test never awaits it, the run waits for it at the end, and an error
    /// fails the test.
    ///
    /// # Errors
    /// `main` returned an error, or the client was killed.
    #[track_caller]
    pub fn client<T: 'static, F: AsyncFnOnce(Env) -> Result<T> + 'static>(
        self,
        host: &str,
        main: F,
    ) -> impl Future<Output = Result<T>> + use<T, F> {
        if !self.state().hosts.borrow().iter().any(|it| it == host) {
            self.add_host(host, "");
        }
        let (sender, receiver) = oneshot::channel();
        let main = async move |env| sender.send(main(env).await).or_else(|unread| unread.map(drop));
        let process = self.start_user_process(
            host,
            host,
            Address::Host,
            Box::new(|env| main(env).boxed_local()),
        );
        let id = process.id;
        self.state().unawaited.borrow_mut().insert(id, (host.to_owned(), process.clone()));
        self.register(Unit::new(host, host, process, None));
        ClientResult { sim: self, id, host: host.to_owned(), receiver }.wait()
    }

    /// Waits for the clients that the test never awaited, so that their assertions run.
    pub(crate) async fn finish_clients(self) {
        let next = || self.state().unawaited.borrow_mut().pop_first();
        while let Some((_, (host, process))) = next() {
            if process.is_alive() {
                self.log_detail(format!("the test has returned; waiting for the client on {host}"));
                process.exited().await;
            }
        }
    }
}

/// Makes sure that a client's error is seen: by the test, or else as a failure.
struct ClientResult<T> {
    sim: Sim,
    id: usize,
    host: String,
    receiver: oneshot::Receiver<Result<T>>,
}

impl<T> ClientResult<T> {
    async fn wait(mut self) -> Result<T> {
        self.sim.state().unawaited.borrow_mut().remove(&self.id);
        (&mut self.receiver).await.map_err(|_| format!("the client on {} was killed", self.host))?
    }
}

impl<T> Drop for ClientResult<T> {
    fn drop(&mut self) {
        if let Ok(Err(error)) = self.receiver.try_recv() {
            self.sim.fail(format!("{} returned an error: {}", self.host, error.report()));
        }
    }
}
