//! etcd for tests that already use `turmoil::Sim`.

use super::etcd::Etcd;

/// Adds an etcd cluster to a turmoil simulation, with one host per name. Clients use port 2379.
///
/// turmoil's faults apply as usual. After `crash` and `bounce`, a member recovers what it had synced.
/// The first election takes a few seconds, so raise turmoil's `simulation_duration`.
///
/// ```
/// let mut sim = turmoil::Builder::new().build();
/// anatomy_cluster::turmoil::add_etcd(&mut sim, ["etcd-1", "etcd-2", "etcd-3"]);
/// ```
///
/// # Panics
/// If there are no names, or one of the hosts exists.
#[track_caller]
pub fn add_etcd(sim: &mut turmoil::Sim<'_>, names: impl IntoIterator<Item = impl Into<String>>) {
    let names = names.into_iter().map(Into::<String>::into);
    let members = Vec::from_iter(names.map(|name| (sim.lookup(name.as_str()), name)));
    let etcd = Etcd::members(members.len());
    for (index, (_, name)) in members.iter().enumerate() {
        harness_classic::sim::add_host(sim, name, etcd.program(&members, index));
    }
}
