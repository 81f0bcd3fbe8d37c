//! The command, the address and the disk of a machine.
//!
//! The last two belong to one simulated process, which lives from a boot to the next power loss, as the kernel does. So the
//! commands of a machine share their ports, and a sync ends also if its program is paused or killed.

use std::collections::btree_map::Entry;
use std::io;

use harness_programs::Machine;
use harness_scenario::commands::Command;
use harness_scenario::outcome::event_kind::DISK_WRITES_LOST;
use harness_sim::World;
use harness_vtime::{Damage, Interface, Loss};
use tokio::sync::watch;

use super::{Programs, Role, Spec};
use crate::base::unit::Unit;

pub(super) struct MachineState {
    pub machine: Machine,
    /// Whether it has lost an earlier disk.
    pub is_replaced: bool,
    /// How often a fault has damaged a file.
    pub damages: u32,
    /// The number of its last boot, and its interface once that has ended.
    boot: Option<(u64, watch::Receiver<Option<Interface>>)>,
}

impl MachineState {
    fn new(machine: Machine, is_replaced: bool) -> Self {
        MachineState { machine, is_replaced, damages: 0, boot: None }
    }

    /// Returns whether its power was lost after its last boot.
    pub fn has_lost_power(&self, world: World, name: &str) -> bool {
        !world.has_power(name) || self.boot.as_ref().is_some_and(|it| it.0 != world.boot(name))
    }
}

impl Programs {
    /// Starts the command of a `[[machine]]`.
    pub fn start_server(&self, machine: &str, command: &Command) -> Unit {
        let name = program_name(&command.text).unwrap_or("the command");
        let spec = Spec::of(name, command).with_role(Role::Server);
        Unit::started(self.0.world, machine, name, self.supervised(move || spec.clone(), |_| {}))
    }

    /// Boots a machine, unless that is done since its last power loss.
    pub(super) async fn boot(&self, name: &str) -> (Machine, Interface) {
        let (machine, mut interface) = match self.begin_boot(name) {
            Ok(begun) => begun,
            Err(error) => self.fail(format!("cannot prepare the disk of {name}: {error}")).await,
        };
        let interface = interface.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        match interface {
            Some(interface) => (machine, interface),
            // The power is lost again, which ends the caller too.
            None => std::future::pending().await,
        }
    }

    /// Gives a machine without power an empty disk.
    pub fn replace_disk(&self, name: &str) {
        let Ok(machine) = self.0.surroundings.machine() else { return };
        let old =
            self.0.state.lock().machines.insert(name.to_owned(), MachineState::new(machine, true));
        drop(old);
    }

    fn begin_boot(&self, name: &str) -> io::Result<(Machine, watch::Receiver<Option<Interface>>)> {
        let (world, machines) = (self.0.world, &mut self.0.state.lock().machines);
        let state = match machines.entry(name.to_owned()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(MachineState::new(self.0.surroundings.machine()?, false))
            }
        };
        let boot = world.boot(name);
        let loss = match &state.boot {
            Some((known, interface)) if *known == boot => {
                return Ok((state.machine.clone(), interface.clone()));
            }
            Some(_) => {
                state.machine.disk.lose_power(Damage::Random(power_loss_seed(world, name, boot)))?
            }
            None => Loss::default(),
        };
        let (sender, interface) = watch::channel(None);
        let (machine, network) = (state.machine.clone(), self.0.surroundings.network_in(world));
        world.start(name, "kernel", move |env| async move {
            log_loss(&env.identity().machine, &loss);
            machine.connect(&env).await;
            sender.send_replace(Some(network.attach(&env)));
            std::future::pending().await
        });
        state.boot = Some((boot, interface.clone()));
        Ok((state.machine.clone(), interface))
    }
}

/// Returns the seed that decides which writes a machine has lost at a boot.
pub(super) fn power_loss_seed(world: World, name: &str, boot: u64) -> u64 {
    world.rng(&format!("power loss {boot} of {name}")).bits()
}

/// Returns the name of the program with which the last line of a command begins.
fn program_name(command: &str) -> Option<&str> {
    let starts = command.rmatch_indices(['\n', ';', '&']).map(|(at, _)| at + 1).chain([0]);
    let start = starts
        .into_iter()
        .find(|at| !command[..*at].ends_with("\\\n") && !command[..*at].ends_with(">&"))?;
    let word = command[start..].split_whitespace().find(|it| *it != "exec" && !it.contains('='))?;
    let name = word.rsplit('/').next()?;
    let is_plain = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    (is_plain && !["", "done", "fi", "esac", "wait", "exit", "true", "false"].contains(&name))
        .then_some(name)
}

pub(super) fn log_loss(machine: &str, loss: &Loss) {
    if let Some(text) = loss.describe(machine) {
        tracing::info!(kind = DISK_WRITES_LOST, "{text}");
    }
}

#[test]
fn program_is_named_after_the_last_command() {
    for (command, expected) in [
        ("redis-server --port 1", Some("redis-server")),
        (
            "test -d db || initdb db\nA=1 exec /usr/lib/bin/postgres \\\n  -D db 2>&1",
            Some("postgres"),
        ),
        ("cp a b && ./serve.py", Some("serve.py")),
        ("while true; do serve; done", None),
        ("serve; exit 3", None),
    ] {
        assert_eq!(program_name(command), expected);
    }
}
