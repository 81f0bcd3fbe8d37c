//! Duplicates and reorders datagrams, as the director decides.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use crate::fabric::event::Datagram;
use crate::state::{State, current};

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

pub(super) fn decide(from: SocketAddr, to: SocketAddr) -> Fate {
    let Some(listener) = LISTENER.with_borrow(Option::clone) else { return Fate::Normal };
    current::as_world(|| listener(from, to))
}

pub(crate) fn set_listener(listener: Option<Listener>) {
    drop(LISTENER.replace(listener));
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
