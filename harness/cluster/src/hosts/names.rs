//! Resolves names. A lookup takes no time, and only a DNS failure affects it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use harness_env::Env;
use harness_sim::World;
use harness_sim::posix::Lookup;

use super::machines::machines;
use super::services::services;
use super::unit::Unit;
use super::units::units;
use crate::model::naming::process_label;
use crate::state::report::fail;
use crate::state::{self, config, world};

/// Returns whether a fault fails a lookup by a unit, or else by the test, on a host.
pub(crate) type FailsLookup = fn(Option<&Unit>, &str) -> bool;

pub(crate) struct Names {
    /// The names that are not hosts: `etcd`, `mesh` and Services.
    published: RefCell<BTreeMap<String, Vec<IpAddr>>>,
    /// The hosts at which the test has pointed names.
    aliases: RefCell<BTreeMap<String, String>>,
    /// The number of lookups by each address, which keys their random order.
    lookups: RefCell<BTreeMap<IpAddr, u64>>,
    pub fails_lookup: FailsLookup,
}

pub(crate) fn names() -> Rc<Names> {
    state::get()
}

impl Names {
    pub fn new(fails_lookup: FailsLookup) -> Self {
        let (published, aliases, lookups) = Default::default();
        Names { published, aliases, lookups, fails_lookup }
    }

    pub fn point(&self, name: &str, host: &str) {
        self.aliases.borrow_mut().insert(name.to_owned(), host.to_owned());
    }

    /// Returns the present address of a host, or of the host behind an alias.
    pub fn address_of(&self, name: &str) -> Option<IpAddr> {
        let aliased = self.aliases.borrow().get(&normalise(name)).cloned();
        Some(machines().follow(host(aliased.as_deref().unwrap_or(name))?))
    }

    pub fn is_published(&self, name: &str) -> bool {
        self.published.borrow().contains_key(name) || self.aliases.borrow().contains_key(name)
    }

    #[cfg(feature = "etcd")]
    pub fn publish(&self, name: String, addresses: Vec<IpAddr>) {
        self.published.borrow_mut().insert(name, addresses);
    }

    /// Lets a program's name resolve to the hosts that it runs on.
    #[cfg(feature = "etcd")]
    pub fn publish_program(&self, name: &str) {
        let hosts = super::target::Target::from(name).hosts();
        self.publish(name.to_owned(), hosts.iter().map(|host| world().ip(host)).collect());
    }

    #[cfg(feature = "images")]
    pub fn add_addresses(&self, name: &str, addresses: impl Iterator<Item = IpAddr>) {
        let mut published = self.published.borrow_mut();
        let all = published.entry(name.to_owned()).or_default();
        all.extend(addresses);
        all.sort();
        all.dedup();
    }

    pub fn look_up(&self, env: &Env, name: &str) -> Lookup {
        let caller = units().caller();
        let pod = caller.as_ref().and_then(|unit| unit.pod.as_ref());
        let hostname = pod.map_or(&env.identity().machine, |pod| &pod.hostname);
        let own = (name == hostname).then(|| env.ip());
        let localhost = if config().simulates_os { Ipv4Addr::LOCALHOST.into() } else { env.ip() };
        if let Some(ip) = local(name, localhost).or(own).or_else(|| pod?.look_up(&normalise(name)))
        {
            return Lookup::Found(vec![ip]);
        } else if (self.fails_lookup)(caller.as_deref(), &env.identity().machine) {
            return Lookup::Failed;
        } else if let Some(ip) = self.address_of(name) {
            return Lookup::Found(vec![ip]);
        }
        let name = normalise(name);
        let short = name.trim_end_matches(".cluster.local").trim_end_matches(".svc");
        let published = self.published.borrow().get(short.trim_end_matches(".default")).cloned();
        let namespace = pod.map_or("default", |pod| &pod.namespace);
        let Some(mut ips) = services().addresses(short, namespace).or(published) else {
            return Lookup::Unknown;
        };
        ips.iter_mut().for_each(|ip| *ip = machines().follow(*ip));
        let lookups =
            *self.lookups.borrow_mut().entry(env.ip()).and_modify(|count| *count += 1).or_default();
        env.rng(&format!("lookup {lookups}")).shuffle(&mut ips);
        // A pod uses the mesh proxy on its own node.
        let node = world().ip(&env.identity().machine);
        ips.sort_by_key(|ip| *ip != node);
        Lookup::Found(ips)
    }

    /// Fails the run, because a retry loop would hide a misspelt name.
    pub(super) fn report_unknown(&self, env: &Env, name: &str) {
        if !config().allows_unknown_names {
            let mut known = machines().names();
            known.extend(
                self.published.borrow().keys().chain(self.aliases.borrow().keys()).cloned(),
            );
            let client = process_label(&env.identity().machine, &env.identity().process);
            fail(format!(
                "{client} tried to connect to the unknown host {name:?}; expected one of {known:?}. \
                 If it appears later, set `allow_unknown_names`"
            ));
        }
    }
}

/// Returns the addresses of `name`, in the order in which to try them. It also works outside `sim()`.
pub(crate) fn resolve(env: &Env, name: &str) -> io::Result<Vec<IpAddr>> {
    let names = state::find::<Names>();
    let lookup = match &names {
        Some(names) => names.look_up(env, name),
        None => local(name, env.ip())
            .or_else(|| host(name))
            .map_or(Lookup::Unknown, |ip| Lookup::Found(vec![ip])),
    };
    match lookup {
        Lookup::Found(ips) => Ok(ips),
        Lookup::Failed => Err(io::Error::other("temporary failure in name resolution")),
        Lookup::Unknown => {
            if let Some(names) = names {
                names.report_unknown(env, name);
            }
            Err(io::Error::new(io::ErrorKind::InvalidInput, format!("unknown host {name:?}")))
        }
    }
}

fn normalise(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

/// Resolves what needs no name server.
fn local(name: &str, localhost: IpAddr) -> Option<IpAddr> {
    let literal = name.trim_matches(['[', ']']).parse().ok();
    literal.or((normalise(name) == "localhost").then_some(localhost))
}

fn host(name: &str) -> Option<IpAddr> {
    World::lookup(name).or_else(|| World::lookup(&normalise(name)))
}
