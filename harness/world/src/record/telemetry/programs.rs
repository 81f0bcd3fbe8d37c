//! Records the pods with real programs that are called, and the connections of real programs.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::with;

#[derive(Default)]
pub(crate) struct RealServices {
    pub names: BTreeSet<String>,
    /// In the order of their times.
    pub connections: Vec<Connection>,
    /// The pairs of machines between which a program has sent a packet.
    contacts: BTreeSet<[String; 2]>,
}

impl RealServices {
    /// Returns these machines with all that are in contact with them, also through others.
    pub fn tied_to(&self, mut machines: BTreeSet<String>) -> BTreeSet<String> {
        while let Some(pair) =
            self.contacts.iter().find(|[a, b]| machines.contains(a) != machines.contains(b))
        {
            machines.extend(pair.clone());
        }
        machines
    }
}

/// Records that a program of one machine sends to another.
pub(crate) fn contacts(machines: [String; 2]) {
    with(|record| record.real.contacts.insert(machines));
}

/// An attempt of a real program to connect to a pod.
pub(crate) struct Connection {
    pub at: f64,
    pub caller: String,
    pub machine: String,
    pub callee: String,
    pub target: IpAddr,
    pub fate: Fate,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The network carries it, if it can.
    Sent,
    /// A NetworkPolicy drops it.
    Dropped,
    /// The pod has no such port.
    Closed,
}

/// Records a connection, with the present time.
pub(crate) fn connects(connection: Connection) {
    with(|record| {
        let at = record.now();
        record.real.connections.push(Connection { at, ..connection });
    });
}

#[test]
fn machines_are_tied_through_others_and_in_both_directions() {
    let pairs = [["db", "web"], ["client", "web"], ["replica", "db"], ["spare-1", "spare-2"]];
    let contacts = pairs.map(|it| it.map(str::to_owned)).into();
    let tied =
        RealServices { contacts, ..Default::default() }.tied_to(["client".to_owned()].into());
    assert_eq!(Vec::from_iter(tied), ["client", "db", "replica", "web"]);
}
