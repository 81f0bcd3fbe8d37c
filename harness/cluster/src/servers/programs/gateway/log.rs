//! What a command has experienced behind its gateway.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::watch;

use super::Destination;
use crate::model::suite::{Exchange, Pass};
use crate::state::disturbance::disturbance;
use crate::state::{self, world};

#[derive(Default)]
pub(super) struct Log {
    exchanges: RefCell<Vec<Rc<Entry<Exchange>>>>,
    connections: RefCell<Vec<Rc<Entry<Connection>>>>,
    /// The number of answers that the command waits for.
    pub waits: watch::Sender<usize>,
}

/// One of [`Log::waits`], until it is dropped.
pub(super) struct Waiting(watch::Sender<usize>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

pub(super) struct Connection {
    to: Destination,
    /// What has gone wrong if the command stops waiting now.
    pub awaited: Option<&'static str>,
    /// The latest error, with its time.
    pub error: Option<(Duration, &'static str)>,
    /// Whether the command can wait for messages that it has not asked for.
    pub is_subscription: bool,
}

struct Entry<T> {
    value: RefCell<T>,
    began: Duration,
    ended: Cell<Option<Duration>>,
}

/// An entry that ends when this is dropped, as it is when the command closes its connection.
pub(super) struct Open<T>(Rc<Entry<T>>);

impl<T> Open<T> {
    fn new(list: &RefCell<Vec<Rc<Entry<T>>>>, began: Duration, value: T) -> Self {
        let entry = Entry { value: value.into(), began, ended: None.into() };
        Open(list.borrow_mut().push_mut(Rc::new(entry)).clone())
    }

    pub fn update(&self, change: impl FnOnce(&mut T)) {
        change(&mut self.0.value.borrow_mut());
    }
}

impl<T> Drop for Open<T> {
    fn drop(&mut self) {
        self.0.ended.set(state::is_active().then(|| world().now()));
    }
}

impl Log {
    pub fn wait(&self) -> Waiting {
        self.waits.send_modify(|count| *count += 1);
        Waiting(self.waits.clone())
    }

    /// Also returns its position. It is an error until it is answered.
    pub fn request(
        &self,
        began: Duration,
        label: String,
        is_write: bool,
    ) -> (usize, Open<Exchange>) {
        let exchange = Exchange { label, is_write, is_error: true, ..Exchange::default() };
        let index = self.exchanges.borrow().len();
        (index, Open::new(&self.exchanges, began, exchange))
    }

    pub fn connection(&self, to: &Destination, awaited: Option<&'static str>) -> Open<Connection> {
        let connection =
            Connection { to: to.clone(), awaited, error: None, is_subscription: false };
        Open::new(&self.connections, world().now(), connection)
    }

    /// Empties it. Errors before `since` do not count, because a suite can ask for one on purpose.
    pub fn take(&self, since: Duration) -> Pass {
        let (now, faults) = (world().now(), disturbance());
        let mut errors = Vec::new();
        for entry in self.connections.take() {
            let Connection { to, awaited, error, is_subscription } = &*entry.value.borrow();
            let ended = entry.ended.get().unwrap_or(now);
            let starts = &faults.borrow().starts;
            let struck = starts.iter().find(|(at, victim)| {
                *is_subscription
                    && (entry.began..=ended).contains(at)
                    && *victim == Some(to.address.ip())
            });
            let struck = struck.map(|(at, _)| (*at, "has met a fault"));
            let own = [*error, awaited.map(|text| (ended, text)), struck].into_iter().flatten();
            errors.extend(
                own.map(|(at, text)| (at, format!("its connection to {} {text}", to.name))),
            );
        }
        errors.retain(|(at, _)| *at >= since);
        let mut pass = Pass { cut: errors.iter().map(|(at, _)| *at).min(), ..Pass::default() };
        for entry in self.exchanges.take() {
            let (mut exchange, ended) =
                (entry.value.borrow().clone(), entry.ended.get().unwrap_or(now));
            exchange.is_error &= ended >= since;
            exchange.delay = if ended >= since { ended - entry.began } else { Duration::ZERO };
            errors.extend(
                exchange.is_error.then(|| (ended, format!("{} has failed", exchange.label))),
            );
            pass.exchanges.push(exchange);
        }
        Pass { error: errors.into_iter().min().map(|(_, text)| text), ..pass }
    }
}
