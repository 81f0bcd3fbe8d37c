//! Units: the programs that faults can select, and their supervision.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use harness_sim::{Exit, Process};
use send_wrapper::SendWrapper;
use tokio::time::sleep;

use crate::Sim;
use crate::hosts::process_label;
use crate::report::Effect;

pub(crate) const RESTART_DELAY: Duration = Duration::from_secs(1);

/// A program on a host, and its latest process.
pub(crate) struct Unit {
    pub host: String,
    /// The name that selects it in a fault. Replicas share it.
    pub name: String,
    pub pod: Option<Pod>,
    /// Whether the test has asked the latest process to stop.
    pub is_stopping: Cell<bool>,
    process: RefCell<Process>,
    /// `None` for a client, which runs once, and for a pod, which its kubelet restarts.
    launch: Option<Box<dyn Fn() -> Process>>,
}

/// The pod of a unit, as its container sees it.
#[cfg_attr(
    not(all(feature = "kubernetes", feature = "programs")),
    expect(dead_code, reason = "there are no pods, or no real programs in them")
)]
pub(crate) struct Pod {
    pub name: String,
    pub uid: String,
    /// A name without a random suffix: `web#2` is the second pod that `web` has started.
    pub alias: String,
    /// The name that was passed to `Sim::image`. `None` for `Sim::deploy`.
    pub image: Option<String>,
    pub namespace: String,
    pub labels: BTreeMap<String, String>,
    pub hostname: String,
    /// The text of its `/etc/hosts`.
    pub hosts: String,
    pub ip: IpAddr,
    pub variables: BTreeMap<String, String>,
    /// A nested mount comes after the one that contains it.
    pub mounts: Vec<Mount>,
    pub command: ContainerCommand,
}

/// What a manifest says about a container's process.
#[derive(Default)]
#[cfg_attr(
    not(all(feature = "kubernetes", feature = "programs")),
    expect(dead_code, reason = "only a real program has arguments")
)]
pub(crate) struct ContainerCommand {
    /// Replaces the image's entry point, unless it is empty.
    pub command: Vec<String>,
    pub args: Vec<String>,
    pub directory: Option<String>,
}

impl Pod {
    pub fn look_up(&self, name: &str) -> Option<IpAddr> {
        self.hosts.lines().find_map(|line| {
            let mut words = line.split_whitespace();
            let ip = words.next()?.parse().ok()?;
            words.any(|word| word == name).then_some(ip)
        })
    }
}

#[derive(Clone)]
#[cfg_attr(not(feature = "programs"), expect(dead_code, reason = "functions need only the paths"))]
pub(crate) struct Mount {
    pub path: PathBuf,
    pub real: PathBuf,
    /// The volume's directory, relative to the run's directory.
    pub volume: PathBuf,
    pub sub_path: PathBuf,
    pub is_read_only: bool,
    pub is_persistent: bool,
}

impl Mount {
    pub fn translate(mounts: &[Mount], path: &Path) -> Option<PathBuf> {
        mounts.iter().rev().find_map(|mount| {
            // `join` would append a slash to a mounted file.
            Some(mount.real.iter().chain(path.strip_prefix(&mount.path).ok()?).collect())
        })
    }
}

impl Unit {
    pub fn new(host: &str, name: &str, process: Process, pod: Option<Pod>) -> Self {
        Unit {
            host: host.to_owned(),
            name: name.to_owned(),
            pod,
            is_stopping: Cell::new(false),
            process: process.into(),
            launch: None,
        }
    }

    pub fn process(&self) -> Process {
        self.process.borrow().clone()
    }

    pub fn label(&self) -> String {
        self.pod
            .as_ref()
            .map_or_else(|| process_label(&self.host, &self.name), |it| it.alias.clone())
    }

    /// Returns whether it has done its work and returned.
    pub fn has_finished(&self) -> bool {
        self.process().exit() == Some(Exit::Returned(Ok(()))) && !self.is_stopping.get()
    }

    pub fn is_client(&self) -> bool {
        self.launch.is_none() && self.pod.is_none()
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        let of_pod =
            self.pod.iter().flat_map(|pod| pod.image.iter().chain([&pod.name, &pod.alias]));
        of_pod.chain([&self.name])
    }

    /// Returns whether `name` is one of its own names, or a Service that selects it.
    #[cfg_attr(
        not(feature = "kubernetes"),
        expect(unused_variables, reason = "there are no Services")
    )]
    pub fn has_name(&self, sim: Sim, name: &str) -> bool {
        #[cfg(feature = "kubernetes")]
        if self.pod.as_ref().is_some_and(|pod| sim.is_selected_by(name, pod)) {
            return true;
        }
        self.names().any(|it| it == name)
    }

    pub fn belongs_to(&self, sim: Sim, name: &str) -> bool {
        self.host == name || self.has_name(sim, name)
    }

    pub fn restarts_on_error(&self, sim: Sim) -> bool {
        !self.is_client()
            && sim.state().restarted.borrow().iter().any(|it| self.belongs_to(sim, it))
    }
}

impl Sim {
    /// Starts a program that can be restarted.
    pub(crate) fn start_unit(self, host: &str, name: &str, launch: impl Fn() -> Process + 'static) {
        let unit = Unit::new(host, name, launch(), None);
        self.register(Unit { launch: Some(Box::new(launch)), ..unit });
    }

    pub(crate) fn register(self, unit: Unit) {
        let unit = Rc::new(unit);
        self.supervise(&unit);
        let state = self.state();
        state.units.borrow_mut().retain(|it| it.launch.is_some() || it.process().is_alive());
        state.units.borrow_mut().push(unit.clone());
        if let Some(pod) = &unit.pod {
            state.mounts.borrow_mut().extend_from_slice(&pod.mounts);
            self.apply_faults();
        }
    }

    /// Kills a process, and removes its unit from all targets.
    pub(crate) fn retire(self, process: &Process) {
        self.world.kill(process);
        self.state().units.borrow_mut().retain(|unit| unit.process().id != process.id);
    }

    /// Starts a unit again if it is down and its host has power. Returns whether it did.
    pub(crate) fn relaunch(self, unit: &Rc<Unit>) -> bool {
        let can_start = !unit.process().is_alive() && self.world.has_power(&unit.host);
        let Some(launch) = unit.launch.as_ref().filter(|_| can_start) else { return false };
        unit.process.replace(launch());
        unit.is_stopping.set(false);
        self.supervise(unit);
        true
    }

    pub(crate) fn runs_user_code(self, process: usize) -> bool {
        self.state().envs.borrow().contains_key(&Some(process))
    }

    pub(crate) fn unit_of(self, process: usize) -> Option<Rc<Unit>> {
        self.state().processes.borrow().get(&process).cloned()
    }

    /// Returns the unit whose code is running, or `None` in the test itself.
    pub(crate) fn caller(self) -> Option<Rc<Unit>> {
        self.unit_of(self.world.current_process()?)
    }

    pub(crate) fn process_label(self, process: usize) -> String {
        self.unit_of(process).map_or("the test".to_owned(), |unit| unit.label())
    }

    fn supervise(self, unit: &Rc<Unit>) {
        self.hint_at_kept_state(unit);
        self.state().processes.borrow_mut().insert(unit.process().id, unit.clone());
        self.world.spawn(SendWrapper::new(self.await_exit(unit.process())));
    }

    /// A failure after a restart may come from state that a real restart would have reset.
    fn hint_at_kept_state(self, unit: &Unit) {
        let state = self.state();
        let is_predecessor = |(id, earlier): (&usize, &Rc<Unit>)| {
            #[cfg(feature = "programs")]
            if state.programs.processes.borrow().contains(id) {
                return false;
            }
            let has_ended = earlier.process().id != *id || !earlier.process().is_alive();
            earlier.name == unit.name
                && !earlier.is_client()
                && has_ended
                && self.runs_user_code(*id)
        };
        if !unit.is_client() && state.processes.borrow().iter().any(is_predecessor) {
            self.hint(format!(
                "statics and C libraries such as SQLite keep their state when {} restarts; \
                 `Program::function` resets them",
                unit.name
            ));
        }
    }

    async fn await_exit(self, process: Process) {
        let exit = process.exited().await;
        let unit = self.unit_of(process.id).expect("it is supervised");
        let label = process_label(&unit.host, &unit.name);
        match exit {
            Exit::Returned(_) if unit.is_stopping.get() => {}
            // A simulated server can also stop by itself, for example when its disk fails.
            Exit::Returned(Err(error)) => {
                Sim { is_detail: false, ..self }
                    .log(format!("{} exited: {error}", unit.label()), Effect::Known(true));
                if unit.restarts_on_error(self) {
                    sleep(RESTART_DELAY).await;
                    if unit.process().id == process.id && !unit.is_stopping.get() {
                        self.relaunch(&unit);
                    }
                }
            }
            Exit::Returned(Ok(())) if !unit.is_client() => {
                self.log_detail(format!("{} returned, which stops its tasks", unit.label()));
            }
            Exit::Crashed(message) => self.fail(format!("{label} panicked: {message}")),
            Exit::Unsupported(why) => self.fail(format!("{label}: {why}")),
            Exit::Returned(Ok(())) | Exit::Killed | Exit::PowerLost => {}
        }
    }

    /// Returns the explanation of a call that the simulator refused. It takes priority over the
    /// error or panic that the refusal caused.
    pub(crate) fn refused_call(self) -> Option<String> {
        self.state().units.borrow().iter().find_map(|unit| match unit.process().exit()? {
            Exit::Unsupported(why) => {
                Some(format!("{}: {why}", process_label(&unit.host, &unit.name)))
            }
            _ => None,
        })
    }
}
