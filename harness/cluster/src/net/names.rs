//! Resolves names. A lookup takes no time, and faults do not affect it.

use std::io;
use std::net::IpAddr;

use harness_sim::World;

use crate::{Env, Sim};

/// Returns the addresses of `name`, in the order in which to try them.
pub(crate) fn resolve(env: &Env, name: &str) -> io::Result<Vec<IpAddr>> {
    let lowercase = name.trim_end_matches('.').to_ascii_lowercase();
    let literal = name.trim_matches(['[', ']']).parse().ok();
    if let Some(ip) = literal.or_else(|| World::lookup(name)).or_else(|| World::lookup(&lowercase))
    {
        return Ok(vec![ip]);
    }
    if lowercase == "localhost" {
        return Ok(vec![env.ip()]);
    }
    if let Some(sim) = Sim::current() {
        let state = sim.state();
        let names = state.names.borrow();
        let short = lowercase.trim_end_matches(".cluster.local").trim_end_matches(".svc");
        if let Some(mut ips) = names.get(short.trim_end_matches(".default")).cloned() {
            let lookups =
                *state.lookups.borrow_mut().entry(env.ip()).and_modify(|it| *it += 1).or_default();
            env.rng(&format!("lookup {lookups}")).shuffle(&mut ips);
            // A pod uses the mesh proxy on its own node.
            let own = sim.world.ip(&env.identity().machine);
            ips.sort_by_key(|ip| *ip != own);
            return Ok(ips);
        }
        // A retry loop would hide the error below.
        let known = Vec::from_iter(state.hosts.borrow().iter().chain(names.keys()).cloned());
        let client = crate::hosts::process_label(&env.identity().machine, &env.identity().process);
        sim.fail(format!(
            "{client} tried to connect to the unknown host {name:?}; expected one of {known:?}"
        ));
    }
    Err(io::Error::new(io::ErrorKind::InvalidInput, format!("unknown host {name:?}")))
}

impl Sim {
    /// Lets a program's name resolve to the hosts that it runs on.
    pub(crate) fn publish(self, program: &str) {
        let ips = self.hosts(program).iter().map(|host| self.world.ip(host)).collect();
        self.state().names.borrow_mut().insert(program.to_owned(), ips);
    }
}
