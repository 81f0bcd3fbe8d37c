//! What a command has experienced behind its gateway.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::watch;

use super::Destination;
use crate::model::suite::{Exchange, Pass, Protocol, Refusal};
use crate::state::disturbance::disturbance;
use crate::state::{self, config, world};

#[derive(Default)]
pub(super) struct Log {
    exchanges: RefCell<Vec<Rc<Entry<Exchange>>>>,
    connections: RefCell<Vec<Rc<Entry<Connection>>>>,
    /// The number of requests with each label.
    labels: RefCell<BTreeMap<String, usize>>,
    /// The parts that need no time.
    pass: RefCell<Pass>,
    /// What the baseline expects of its own second pass.
    pub expected: RefCell<BTreeSet<Refusal>>,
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
    error: Option<(Duration, &'static str)>,
    /// Whether the command can wait for messages that it has not asked for.
    is_subscription: bool,
    /// The name of a write to a store that has not succeeded.
    pub write: Option<String>,
}

/// An HTTP request that is under way.
pub(super) struct Request {
    /// Its position in the pass.
    pub index: usize,
    /// Any refusal of it, without the text.
    pub refusal: Refusal,
    pub entry: Open<Exchange>,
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

impl Connection {
    pub fn finish_write(&mut self) {
        self.write.take_if(|_| self.error.is_none());
    }
}

impl Open<Connection> {
    pub fn note(&self, error: &'static str) {
        self.update(|it| it.error = Some((world().now(), error)));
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

    /// It is an error until it is answered.
    pub fn request(&self, began: Duration, label: String, is_write: bool) -> Request {
        let labels = &mut *self.labels.borrow_mut();
        let earlier = *labels.entry(label.clone()).and_modify(|count| *count += 1).or_default();
        let refusal = Refusal { request: label.clone(), earlier, text: String::new() };
        let exchange = Exchange { label, is_write, is_error: true, ..Exchange::default() };
        let index = self.exchanges.borrow().len();
        Request { index, refusal, entry: Open::new(&self.exchanges, began, exchange) }
    }

    pub fn connection(&self, to: &Destination, awaited: Option<&'static str>) -> Open<Connection> {
        let connection = Connection {
            to: to.clone(),
            awaited,
            error: None,
            is_subscription: false,
            write: None,
        };
        Open::new(&self.connections, world().now(), connection)
    }

    pub fn subscription(&self, to: &Destination) -> Open<Connection> {
        let entry = self.connection(to, None);
        entry.update(|it| it.is_subscription = true);
        entry
    }

    pub fn speaks(&self, protocol: Protocol) {
        self.pass.borrow_mut().protocols.insert(protocol);
    }

    pub fn note_closed(&self, to: &Destination) {
        self.pass.borrow_mut().closed.get_or_insert_with(|| to.name.clone());
    }

    /// Notes a refusal. It is an error unless the same request has had it in the baseline.
    pub fn is_error(&self, refusal: Refusal) -> bool {
        let is_expected = config().guidance.usual.refusals.contains(&refusal)
            || self.expected.borrow().contains(&refusal);
        self.pass.borrow_mut().refusals.insert(refusal);
        !is_expected
    }

    /// Empties it. Errors before `since` do not count, because a suite can ask for one on purpose.
    pub fn take(&self, since: Duration) -> Pass {
        let (now, faults) = (world().now(), disturbance());
        let (mut pass, mut errors) = (self.pass.take(), Vec::new());
        self.labels.take();
        for entry in self.connections.take() {
            let Connection { to, awaited, error, is_subscription, write } = &*entry.value.borrow();
            let ended = entry.ended.get().unwrap_or(now);
            let starts = &faults.borrow().starts;
            let struck = starts.iter().find(|(at, victim)| {
                *is_subscription
                    && (entry.began..=ended).contains(at)
                    && *victim == Some(to.address.ip())
            });
            let struck = struck.map(|(at, _)| (*at, "has met a fault"));
            let own = [*error, awaited.map(|text| (ended, text)), struck].into_iter().flatten();
            let own = own.filter(|(at, _)| *at >= since);
            pass.struck_writes.extend(own.clone().next().and(write.clone()));
            errors.extend(
                own.map(|(at, text)| (at, format!("its connection to {} {text}", to.name))),
            );
        }
        pass.cut = errors.iter().map(|(at, _)| *at).min();
        for entry in self.exchanges.take() {
            let (mut exchange, ended) =
                (entry.value.borrow().clone(), entry.ended.get().unwrap_or(now));
            exchange.is_error &= ended >= since;
            exchange.delay = if ended >= since { ended - entry.began } else { Duration::ZERO };
            errors.extend(
                exchange.is_error.then(|| (ended, format!("{} has failed", exchange.label))),
            );
            if exchange.is_write && (exchange.is_error || exchange.repeats > 0) {
                pass.struck_writes.insert(exchange.label.clone());
            }
            pass.exchanges.push(exchange);
        }
        Pass { error: errors.into_iter().min().map(|(_, text)| text), ..pass }
    }
}
