//! The hosts of a run. The simulator needs all machines in advance, so a new host takes a spare one.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::ops::Range;
use std::rc::Rc;

use harness_sim::Process;

use crate::model::naming::{spare_addresses, spare_host};
use crate::state::{self, config, world};

pub(crate) struct Machines {
    /// In the order of their creation.
    names: RefCell<Vec<String>>,
    spare: RefCell<Range<usize>>,
    /// Those of the hosts that the test has added.
    addresses: RefCell<BTreeMap<String, Addresses>>,
    /// Called when there is a new host or pod.
    pub(super) on_growth: fn(),
}

struct Addresses {
    /// `None` until it has moved.
    current: Option<IpAddr>,
    /// The first is the next one. Each has the last process that had it.
    others: VecDeque<(IpAddr, Option<Process>)>,
    moves_at_start: bool,
}

pub(crate) fn machines() -> Rc<Machines> {
    state::get()
}

impl Machines {
    pub fn new(names: Vec<String>, on_growth: fn()) -> Self {
        let (spare, addresses) = (RefCell::new(0..config().max_hosts), RefCell::default());
        Machines { names: names.into(), spare, addresses, on_growth }
    }

    pub fn can_move(&self, host: &str) -> bool {
        self.addresses.borrow().contains_key(host)
    }

    pub fn move_at_next_start(&self, host: &str) {
        self.addresses
            .borrow_mut()
            .get_mut(host)
            .into_iter()
            .for_each(|it| it.moves_at_start = true);
    }

    #[cfg(feature = "programs")]
    pub fn next_address(&self, host: &str) -> IpAddr {
        self.addresses.borrow()[host].others[0].0
    }

    /// Returns where the host is now that has begun with this address. Any other address stays as it is.
    pub fn follow(&self, ip: IpAddr) -> IpAddr {
        let all = self.addresses.borrow();
        all.iter()
            .find_map(|(host, it)| it.current.filter(|_| world().ip(host) == ip))
            .unwrap_or(ip)
    }

    /// Calls `start` with the address of a host that has moved.
    pub(super) fn start_on(
        &self,
        host: &str,
        start: impl FnOnce(Option<IpAddr>) -> Process,
    ) -> Process {
        let mut all = self.addresses.borrow_mut();
        let own = all.get_mut(host).expect("the test has added it");
        if std::mem::take(&mut own.moves_at_start) {
            own.others.rotate_left(1);
            let (ip, former) = own.others.back().expect("it has further addresses").clone();
            own.current = Some(ip);
            drop(all);
            // After several failovers, the oldest server makes room.
            former.iter().for_each(|process| world().kill(process));
            return self.start_on(host, start);
        }
        let process = start(own.current);
        if own.current.is_some() {
            own.others.back_mut().expect("it has further addresses").1 = Some(process.clone());
        }
        process
    }

    pub fn names(&self) -> Vec<String> {
        self.names.borrow().clone()
    }

    pub fn contains(&self, host: &str) -> bool {
        self.names.borrow().iter().any(|name| name == host)
    }

    pub(super) fn zones(&self) -> BTreeSet<String> {
        let names = self.names.borrow();
        names.iter().map(|host| world().zone(host)).filter(|zone| !zone.is_empty()).collect()
    }

    #[track_caller]
    pub(super) fn add(&self, name: &str, zone: &str) {
        assert!(!self.contains(name), "the host {name} exists");
        let Some(spare) = self.spare.borrow_mut().next() else {
            panic!("the test adds more than {} hosts; raise `max_hosts`", config().max_hosts)
        };
        world().claim_machine(&spare_host(spare), name, zone);
        let others = spare_addresses(spare).map(|ip| (ip, None)).into();
        let addresses = Addresses { current: None, others, moves_at_start: false };
        self.addresses.borrow_mut().insert(name.to_owned(), addresses);
        self.names.borrow_mut().push(name.to_owned());
        (self.on_growth)();
    }
}
