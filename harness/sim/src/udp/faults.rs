//! Duplicates and reorders datagrams, as the director decides.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use super::Datagram;
use crate::net::wake_driver;
use crate::state::State;
use crate::world::with_run;
use crate::{World, current};

/// What the network does with a datagram, besides its usual faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Nothing.
    Normal,
    /// It is sent twice.
    Duplicate,
    /// It swaps places with the next datagram between the same IP addresses.
    Reorder,
}

type Listener = Rc<dyn Fn(SocketAddr, SocketAddr) -> Fate>;

thread_local! {
    static LISTENER: RefCell<Option<Listener>> = const { RefCell::new(None) };
}

impl World {
    /// Calls `listener` with the sender and the receiver of each datagram.
    #[doc(hidden)]
    pub fn on_datagram(&self, listener: impl Fn(SocketAddr, SocketAddr) -> Fate + 'static) {
        LISTENER.set(Some(Rc::new(listener)));
    }

    /// Sends the reordered datagrams that still wait for a successor.
    #[doc(hidden)]
    pub fn release_reordered(&self) {
        with_run(|state| {
            for datagram in std::mem::take(&mut state.datagrams.reordered).into_values() {
                state.send_datagram(datagram);
            }
        });
        wake_driver();
    }
}

pub(super) fn decide(from: SocketAddr, to: SocketAddr) -> Fate {
    let Some(listener) = LISTENER.with_borrow(Option::clone) else { return Fate::Normal };
    current::as_world(|| listener(from, to))
}

pub(crate) fn drop_listener() {
    drop(LISTENER.take());
}

impl State {
    pub(super) fn send_with(&mut self, fate: Fate, datagram: Datagram) {
        let path = [datagram.from.ip(), datagram.to.ip()];
        let earlier = self.datagrams.reordered.remove(&path);
        if fate == Fate::Reorder && earlier.is_none() {
            self.datagrams.reordered.insert(path, datagram);
            return;
        }
        let copy = (fate == Fate::Duplicate).then(|| datagram.clone());
        for datagram in [Some(datagram), copy, earlier].into_iter().flatten() {
            self.send_datagram(datagram);
        }
    }
}
