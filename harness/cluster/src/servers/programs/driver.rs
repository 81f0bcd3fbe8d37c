//! Executes a program once, as a future of a simulated process.

use std::io;
use std::path::Path;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use harness_sim::program_driver::{Driving, driver_env, outside};
use harness_sim::{Fault, Process};
use harness_vtime::{Exit, Machine, Neighbours, Root};
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::sleep;

use super::Program;
use super::container::Executable;
use super::drives::{Drive, programs};
use super::start::Start;
use super::supervisor::Supervisor;
use crate::hosts::services::services;
use crate::hosts::unit::Unit;
use crate::hosts::units::{RESTART_DELAY, units};
use crate::hosts::user_code::user_code;
use crate::hosts::variables::variables;
use crate::model::error::Result;
use crate::model::naming::process_label;
use crate::state::report::{fail, report};
use crate::state::{self, config, world};
use harness_env::Env;

const KUBECONFIG: &str = "/etc/anatomy/kubeconfig";

/// What the caller needs from a program.
#[derive(Clone, Copy)]
pub(super) enum Purpose<'a> {
    Host(&'a watch::Sender<Start>),
    Command,
    Output,
}

/// Returns the output, if that is the purpose.
pub(super) async fn run(program: &Program, env: &Env, purpose: Purpose<'_>) -> Result<Vec<u8>> {
    if !state::is_active() {
        return Err("a program can only run inside `sim()`".into());
    }
    let unit = units().caller().ok_or("the test itself cannot run a program; use `sim.client`")?;
    let execution = Execution { unit: &unit, program, purpose };
    loop {
        match Driving::new(execution.run(env)).await {
            Ok(Err(_)) if program.outlasts_disk_faults && has_had_disk_errors(&unit.host) => {
                report().hint(format!(
                    "{} has exited after a disk fault, and starts again",
                    execution.label()
                ));
                sleep(RESTART_DELAY).await;
            }
            Ok(result) => return result,
            Err(error) => {
                // After a kill, the driver sees errors that the program would not live to see.
                if !world().is_caller_dead() {
                    fail(format!("cannot run {}: {error}", execution.label()));
                }
                return std::future::pending().await;
            }
        }
    }
}

fn has_had_disk_errors(host: &str) -> bool {
    let machine = host.to_owned();
    let faults = [Fault::FullDisk { machine: machine.clone() }, Fault::FailingDisk { machine }];
    world().faults().iter().any(|report| {
        let is_same =
            |fault: &Fault| fault.kind() == report.kind && fault.targets() == report.targets;
        report.effects > 0 && faults.iter().any(is_same)
    })
}

struct Execution<'a> {
    unit: &'a Unit,
    program: &'a Program,
    purpose: Purpose<'a>,
}

impl Execution<'_> {
    fn label(&self) -> String {
        process_label(&self.unit.label(), &self.program.command.name)
    }

    /// The outer error is one of the set-up, and the inner one is the program's.
    async fn run(&self, env: &Env) -> io::Result<Result<Vec<u8>>> {
        let Execution { unit, program, purpose } = *self;
        if let Some(problem) = &program.problem {
            return Err(io::Error::other(problem.clone()));
        }
        let stop = env.terminated();
        // It is declared before the child, so it is dropped after the real processes are gone.
        let registration = self.wait_for_killed_programs().await;
        let env = &driver_env(env, &format!("program at {:?}", world().now()));

        let executable = Executable::find(&program.command)?;
        let drive = programs().data_drive(unit, &program.content)?;
        let mut machine = drive.machine.share();
        machine.connect(env).await;
        for path in &program.stale_files {
            _ = std::fs::remove_file(machine.disk.path().join(path));
        }
        let root = self.root(&drive, &mut machine, &executable, env)?;
        let mut launch = executable.launch(&machine, root, self.hostname())?;
        if services().kubeconfig(unit.pod.as_ref()).is_some() && !program.command.sets("KUBECONFIG")
        {
            launch.env("KUBECONFIG", KUBECONFIG);
        }
        for (name, value) in variables().of(unit) {
            launch.env(name, value);
        }
        launch.address(env.ip()).seed(env.rng("seed").bits());
        launch.busy_limit(config().cpu_limit);
        if matches!(purpose, Purpose::Output) {
            launch.keep_output();
        }
        let mut child = outside(move || launch.spawn()).map_err(io::Error::other)?;

        let neighbours = if unit.pod.is_some() { Neighbours::Pod } else { Neighbours::Host };
        let interface = programs().network().attach_among(env, neighbours);
        child.join(&interface);
        let mut supervisor = Supervisor::new(unit, program, purpose, interface, stop);
        let exit = child.drive(world(), env, &mut supervisor).await.map_err(io::Error::other)?;
        let exit: Exit = child.intended_exit(exit);
        drop((child, registration));
        Ok(supervisor.finish(exit))
    }

    /// A restart in the same instant as a kill must not find the old processes' locks and ports.
    async fn wait_for_killed_programs(&self) -> Rc<Process> {
        let drivers = &programs().drivers;
        let is_killed =
            |driver: &Weak<Process>| driver.upgrade().is_some_and(|process| !process.is_alive());
        while drivers.borrow().iter().any(is_killed) {
            yield_now().await;
        }
        let registration = Rc::new(self.unit.process());
        user_code().add_driver(registration.id);
        drivers.borrow_mut().retain(|driver| driver.strong_count() > 0);
        drivers.borrow_mut().push(Rc::downgrade(&registration));
        registration
    }

    fn hostname(&self) -> &str {
        self.unit.pod.as_ref().map_or(&self.unit.host, |pod| &pod.hostname)
    }

    /// Returns the container's file system. A host reuses one that no running program has.
    fn root(
        &self,
        drive: &Drive,
        machine: &mut Machine,
        executable: &Executable,
        env: &Env,
    ) -> io::Result<Arc<Root>> {
        let is_reusable =
            |root: &&Arc<Root>| Arc::strong_count(root) == 1 && executable.is_in(root);
        if self.unit.pod.is_none()
            && let Some(root) = drive.roots.borrow().iter().find(is_reusable)
        {
            return Ok(root.clone());
        }
        let hosts = match &self.unit.pod {
            Some(pod) if !pod.hosts.is_empty() => pod.hosts.clone(),
            _ => format!("127.0.0.1 localhost\n{} {}\n", env.ip(), self.hostname()),
        };
        let mut root = executable.new_root(machine, &hosts)?;
        if let Some(kubeconfig) = services().kubeconfig(self.unit.pod.as_ref()) {
            root.add_file(Path::new(KUBECONFIG), &kubeconfig.text)?;
        }
        let Some(pod) = &self.unit.pod else {
            let root = Arc::new(root);
            drive.roots.borrow_mut().push(root.clone());
            return Ok(root);
        };
        for mount in &pod.mounts {
            let volume = programs().drive(&mount.volume)?;
            let mut other = volume.machine.disk.clone();
            let disk = if std::ptr::eq(&*volume, drive) { &mut machine.disk } else { &mut other };
            disk.mount_part(&mut root, &mount.sub_path, &mount.path, mount.is_read_only)?;
        }
        // A container runtime creates a missing working directory.
        if let Some(directory) = pod.command.directory.as_ref().map(Path::new)
            && root.find(directory).is_none()
        {
            root.create_folder(directory)?;
        }
        Ok(Arc::new(root))
    }
}
