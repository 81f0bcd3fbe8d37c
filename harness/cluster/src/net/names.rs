//! Resolves names. A lookup takes no time, and only [`Sim::dns_failure`] affects it.

use std::io;
use std::net::{IpAddr, Ipv4Addr};

use harness_sim::World;
use harness_sim::posix::Lookup;

use crate::hosts::process_label;
use crate::{Env, Sim};

/// Returns the addresses of `name`, in the order in which to try them. It also works outside `sim()`.
pub(crate) fn resolve(env: &Env, name: &str) -> io::Result<Vec<IpAddr>> {
    let sim = Sim::current();
    let lookup = match sim {
        Some(sim) => sim.look_up(env, name),
        None => local(name, env.ip())
            .or_else(|| host(name))
            .map_or(Lookup::Unknown, |ip| Lookup::Found(vec![ip])),
    };
    match lookup {
        Lookup::Found(ips) => Ok(ips),
        Lookup::Failed => Err(io::Error::other("temporary failure in name resolution")),
        Lookup::Unknown => {
            sim.inspect(|sim| sim.report_unknown_name(env, name));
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

impl Sim {
    pub(crate) fn look_up(self, env: &Env, name: &str) -> Lookup {
        let state = self.state();
        let caller = self.caller();
        let pod = caller.as_ref().and_then(|unit| unit.pod.as_ref());
        let own =
            (*name == *pod.map_or(&env.identity().machine, |it| &it.hostname)).then(|| env.ip());
        let localhost =
            if state.config.simulates_os { Ipv4Addr::LOCALHOST.into() } else { env.ip() };
        if let Some(ip) = local(name, localhost).or(own).or_else(|| pod?.look_up(&normalise(name)))
        {
            return Lookup::Found(vec![ip]);
        } else if self.fails_lookup(caller.as_deref(), &env.identity().machine) {
            return Lookup::Failed;
        } else if let Some(ip) = host(name) {
            return Lookup::Found(vec![ip]);
        }
        let name = normalise(name);
        let short = name.trim_end_matches(".cluster.local").trim_end_matches(".svc");
        let ips = state.names.borrow().get(short.trim_end_matches(".default")).cloned();
        #[cfg(feature = "kubernetes")]
        let ips = self.service_addresses(short, pod.map_or("default", |it| &it.namespace)).or(ips);
        let Some(mut ips) = ips else { return Lookup::Unknown };
        let lookups =
            *state.lookups.borrow_mut().entry(env.ip()).and_modify(|it| *it += 1).or_default();
        env.rng(&format!("lookup {lookups}")).shuffle(&mut ips);
        // A pod uses the mesh proxy on its own node.
        let node = self.world.ip(&env.identity().machine);
        ips.sort_by_key(|ip| *ip != node);
        Lookup::Found(ips)
    }

    /// Fails the run, because a retry loop would hide a misspelt name.
    pub(crate) fn report_unknown_name(self, env: &Env, name: &str) {
        let state = self.state();
        if !state.config.allows_unknown_names {
            let known = Vec::from_iter(
                state.hosts.borrow().iter().chain(state.names.borrow().keys()).cloned(),
            );
            let client = process_label(&env.identity().machine, &env.identity().process);
            self.fail(format!(
                "{client} tried to connect to the unknown host {name:?}; expected one of {known:?}. \
                 If it appears later, set `allow_unknown_names`"
            ));
        }
    }

    /// Lets a program's name resolve to the hosts that it runs on.
    pub(crate) fn publish(self, program: &str) {
        let ips = self.hosts(program).iter().map(|host| self.world.ip(host)).collect();
        self.state().names.borrow_mut().insert(program.to_owned(), ips);
    }
}
