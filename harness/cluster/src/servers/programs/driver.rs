//! Executes a program once, as a future of a simulated process.

use std::future::pending;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use harness_programs::{Container, Executable, Machine, Supervisor, scan_once};
use harness_sim::Process;
use harness_sim::program_driver::{Driving, driver_env};
use harness_vtime::{Disk, Interface, Launch, Neighbours, Root, add_python_hook};
use tokio::sync::watch;
use tokio::task::yield_now;

use super::Program;
use super::drives::{Drive, programs};
use super::exec::{Request, Sender};
use super::gateway::Gateway;
use super::policy::Policy;
use super::start::Start;
use crate::hosts::services::services;
use crate::hosts::unit::Unit;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::hosts::variables::variables;
use crate::model::error::Result;
use crate::model::naming::process_label;
use crate::model::outcome::Reason;
use crate::state::disturbance::disturbance;
use crate::state::observer::observer;
use crate::state::report::{fail, fail_as_inconclusive};
use crate::state::{self, config, secrets, world};
use harness_env::Env;

const KUBECONFIG: &str = "/etc/anatomy/kubeconfig";

/// What the caller needs from a program.
#[derive(Clone, Copy)]
pub(super) enum Purpose<'a> {
    Host(&'a watch::Sender<Start>),
    #[cfg_attr(not(feature = "kubernetes"), expect(dead_code, reason = "only Kubernetes has pods"))]
    Pod,
    /// A probe, a hook or a health check, inside the container of another program.
    Probe,
    /// The same for a command of the test.
    Exec,
    Command,
    Output,
    /// A command behind this gateway. It is not under test, so its crash is only a failure.
    Suite(&'a Gateway),
}

impl Purpose<'_> {
    pub fn can_stall(self) -> bool {
        matches!(self, Purpose::Host(_) | Purpose::Pod | Purpose::Command | Purpose::Output)
    }
}

/// Adds what stalls need to a new file system.
pub(super) fn prepare_for_stalls(root: &mut Root) -> io::Result<()> {
    if config().watches_threads() { add_python_hook(root) } else { Ok(()) }
}

/// Returns the output, if that is the purpose.
pub(super) async fn run(program: &Program, env: &Env, purpose: Purpose<'_>) -> Result<Vec<u8>> {
    if !state::is_active() {
        return Err("a program can only run inside `sim()`".into());
    }
    let unit = units().caller().ok_or("the test itself cannot run a program; use `sim.client`")?;
    program.note_secrets();
    let execution = Execution { unit: &unit, program, purpose };
    match Driving::new(execution.run(env)).await {
        Ok(result) => result,
        Err(error) => {
            // After a kill, the driver sees errors that the program would not live to see.
            if !world().is_caller_dead() {
                let message = format!("cannot run {}: {error}", execution.label());
                secrets().borrow_mut().learn_text(&message);
                let cannot_start = disturbance().borrow().first_start().is_none();
                fail(Reason { cannot_start, ..message.into() });
            }
            pending().await
        }
    }
}

/// A fault can kill it between any two system calls.
struct Running<'a> {
    supervisor: Supervisor,
    policy: Policy<'a>,
}

impl Running<'_> {
    async fn finish(&mut self, env: &Env) -> io::Result<Result<Vec<u8>>> {
        let ending = self.supervisor.run(env, &mut self.policy).await.map_err(io::Error::other)?;
        Ok(self.policy.conclude(ending))
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        if state::is_active() {
            self.supervisor.abandon(&mut self.policy);
        }
    }
}

/// What a program shares with the commands in its container.
struct Site<'a> {
    env: &'a Env,
    machine: Machine,
    root: Arc<Root>,
}

/// Where a program's files come from.
enum Code<'a> {
    Machine(Executable<'a>),
    #[cfg(feature = "images")]
    Image(&'a super::image::Contained, Arc<harness_programs::Image>),
}

impl<'a> Code<'a> {
    fn find(program: &'a Program) -> io::Result<Self> {
        #[cfg(feature = "images")]
        if let Some(contained) = &program.contained {
            return Ok(Code::Image(contained, contained.load().map_err(io::Error::other)?));
        }
        Executable::find(&program.command).map(Code::Machine)
    }

    fn stop_signal(&self) -> i32 {
        match self {
            Code::Machine(_) => libc::SIGTERM,
            #[cfg(feature = "images")]
            Code::Image(_, image) => image.stop_signal,
        }
    }
}

struct Execution<'a> {
    unit: &'a Rc<Unit>,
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
        let _registration = self.wait_for_killed_programs().await;
        let env = &driver_env(env, &format!("program at {:?}", world().now()));

        let code = Code::find(program)?;
        let drive = programs().data_drive(unit, program)?;
        let mut machine = drive.machine.share();
        machine.connect(env).await;
        for path in &program.stale_files {
            _ = std::fs::remove_file(machine.disk.path().join(path));
        }
        let root = match &code {
            Code::Machine(executable) => self.root(&drive, &mut machine, executable, env)?,
            #[cfg(feature = "images")]
            Code::Image(..) if unit.pod.is_some() => {
                return Err(io::Error::other("an image cannot be a pod"));
            }
            #[cfg(feature = "images")]
            Code::Image(contained, image) => {
                contained.root(image, &mut machine, &self.hosts(env), &unit.host)?
            }
        };
        // A host keeps its files when it gets a new address.
        if unit.pod.is_none() && env.ip() != world().ip(&unit.host) {
            root.find(Path::new("/etc/hosts"))
                .into_iter()
                .try_for_each(|file| std::fs::write(file, self.hosts(env)))?;
        }
        let site = Site { env, machine, root };
        let (launch, _) = self.launch(&code, &site)?;
        let mut supervisor = Supervisor::start(world(), launch).map_err(io::Error::other)?;

        let neighbours = if unit.pod.is_some() { Neighbours::Pod } else { Neighbours::Host };
        let interface = Rc::new(programs().network().attach_among(env, neighbours));
        supervisor.child.join(&interface);
        if let Purpose::Host(_) = purpose {
            programs().servers.borrow_mut().insert(unit.host.clone(), Rc::downgrade(&interface));
        }
        let container =
            matches!(purpose, Purpose::Pod | Purpose::Host(_)).then(|| supervisor.container());
        let stop = (program.stop_signal.unwrap_or(code.stop_signal()), stop);
        let policy = Policy::new(unit, program, purpose, Interface::clone(&interface), stop);
        tokio::select! {
            biased;
            result = async { Running { supervisor, policy }.finish(env).await } => result,
            () = self.serve_commands(&site, container, &interface) => unreachable!("it never ends"),
        }
    }

    /// Also returns the path of the executable.
    fn launch(&self, code: &Code, site: &Site) -> io::Result<(Launch, PathBuf)> {
        let Execution { unit, program, purpose } = *self;
        let env = site.env;
        let (machine, root, hostname) = (&site.machine, site.root.clone(), self.hostname());
        let (mut launch, path) = match code {
            Code::Machine(executable) => {
                (executable.launch(machine, root, hostname)?, executable.path.clone())
            }
            #[cfg(feature = "images")]
            Code::Image(contained, image) => {
                for (name, value) in &image.variables {
                    secrets()
                        .borrow_mut()
                        .learn_variable(&name.to_string_lossy(), &value.to_string_lossy());
                }
                contained.launch(image, &program.command, (machine, root), hostname)?
            }
        };
        if program.has_input {
            launch.open_input();
        }
        if services().kubeconfig(unit.pod.as_ref()).is_some()
            && program.command.variable("KUBECONFIG").is_none()
            && !program.is_image()
        {
            launch.env("KUBECONFIG", KUBECONFIG);
        }
        // Java and Node have zones of their own, and open no file for one.
        let mut zone = program.command.variable("TZ").map(|it| it.to_string_lossy().into_owned());
        for (name, value) in variables().of(unit) {
            zone = if name == "TZ" { Some(value.clone()) } else { zone };
            secrets().borrow_mut().learn_variable(&name, &value);
            launch.env(name, value);
        }
        zone.into_iter().for_each(|zone| observer().note_zone(zone.trim_prefix(":")));
        launch.address(env.ip()).seed(env.rng("seed").bits());
        launch.busy_limit(config().cpu_limit).long_output();
        if matches!(purpose, Purpose::Output | Purpose::Exec) {
            launch.keep_output();
        }
        if let Purpose::Suite(_) = purpose {
            launch.ignore_clock_jumps();
        }
        if config().watches_threads() && purpose.can_stall() {
            launch.stalls(scan_once);
        }
        Ok((launch, path))
    }

    /// Only the program of a pod or a host has a `container`.
    async fn serve_commands(
        &self,
        site: &Site<'_>,
        container: Option<Container>,
        interface: &Interface,
    ) {
        let Some(container) = &container else { return pending().await };
        let mut requests = programs().requests.receiver(self.unit.process().id);
        let serve = |Request { words, sender, mut result }| async move {
            let program = self.program.sibling(&words);
            let purpose = if sender == Sender::Test { Purpose::Exec } else { Purpose::Probe };
            let start = || {
                self.start_command(
                    program.as_ref().map_err(|it| io::Error::other(it.to_string()))?,
                    purpose,
                    site,
                    (container, interface),
                )
            };
            let mut running = start();
            let outcome = match &mut running {
                Ok(running) => tokio::select! {
                    biased;
                    () = result.closed() => return,
                    outcome = running.finish(site.env) => outcome,
                },
                Err(error) => Err(io::Error::other(error.to_string())),
            };
            let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
            match outcome {
                Ok(outcome) => {
                    _ = result.send(outcome.map(text).map_err(|error| error.message().to_owned()))
                }
                Err(_) if world().is_caller_dead() => {}
                Err(error) if sender == Sender::Kubelet => fail_as_inconclusive(&format!(
                    "{} cannot run `{}`: {error}. Install it, or use `httpGet` or `tcpSocket`",
                    self.unit.label(),
                    words.join(" ")
                )),
                Err(error) => {
                    _ = result.send(Err(format!(
                        "{} cannot run `{}`: {error}",
                        self.unit.label(),
                        words.join(" ")
                    )))
                }
            }
            if let (Ok(Running { supervisor, policy }), Sender::Test) = (&mut running, sender) {
                _ = supervisor.linger(site.env, policy).await;
            }
        };
        stream::poll_fn(|context| requests.poll_recv(context))
            .for_each_concurrent(None, serve)
            .await;
        pending().await
    }

    fn start_command<'a>(
        &self,
        program: &'a Program,
        purpose: Purpose<'a>,
        site: &Site<'_>,
        (container, interface): (&Container, &Interface),
    ) -> io::Result<Running<'a>> {
        let (launch, path) =
            Execution { unit: self.unit, program, purpose }.launch(&Code::find(program)?, site)?;
        let mut supervisor = container.exec(world(), launch, path).map_err(io::Error::other)?;
        supervisor.child.join(interface);
        let policy =
            Policy::new(self.unit, program, purpose, interface.clone(), (libc::SIGTERM, pending()));
        Ok(Running { supervisor, policy })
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
        let of_pod = self.unit.pod.as_ref().map(|pod| &pod.hostname);
        of_pod.or(self.program.hostname.as_ref()).unwrap_or(&self.unit.host)
    }

    /// Returns its `/etc/hosts`.
    fn hosts(&self, env: &Env) -> String {
        match &self.unit.pod {
            Some(pod) if !pod.hosts.is_empty() => pod.hosts.clone(),
            _ => format!("127.0.0.1 localhost\n{} {}\n", env.ip(), self.hostname()),
        }
    }

    /// Returns the container's file system. A host reuses one that no running program has.
    fn root(
        &self,
        drive: &Drive,
        machine: &mut Machine,
        executable: &Executable,
        env: &Env,
    ) -> io::Result<Arc<Root>> {
        let create = |machine: &Machine| self.new_root(machine, executable, env);
        let Some(pod) = &self.unit.pod else {
            let root = machine.lasting_root(|root| executable.is_in(root), create)?;
            if let Some(directory) = &self.program.command.directory {
                root.keep(&root.resolve(directory).unwrap_or(directory.clone()));
            }
            return Ok(root);
        };
        let mut root = create(machine)?;
        let mut others = Vec::<(Rc<Drive>, Disk)>::new();
        for mount in &pod.mounts {
            let volume = programs().drive(&mount.volume)?;
            let disk = if std::ptr::eq(&*volume, drive) {
                &mut machine.disk
            } else {
                let index = others.iter().position(|(known, _)| Rc::ptr_eq(known, &volume));
                let index = index.unwrap_or_else(|| {
                    others.push((volume.clone(), volume.machine.disk.unmounted()));
                    others.len() - 1
                });
                &mut others[index].1
            };
            disk.mount_part(&mut root, &mount.sub_path, &mount.path, mount.is_read_only)?;
            if !mount.is_read_only {
                volume.host.replace(self.unit.host.clone());
            }
        }
        others.into_iter().for_each(|(_, disk)| machine.disk.attach(disk));
        // A restarted container gets a new root, so this disk only passes on errors and latency.
        machine.disk.attach(machine.disk.of_root(&root)?);
        // A container runtime creates a missing working directory.
        if let Some(directory) = pod.command.directory.as_ref().map(Path::new)
            && root.find(directory).is_none()
        {
            root.create_folder(directory)?;
        }
        Ok(Arc::new(root))
    }

    fn new_root(&self, machine: &Machine, executable: &Executable, env: &Env) -> io::Result<Root> {
        let mut root = executable.new_root(machine, &self.hosts(env))?;
        prepare_for_stalls(&mut root)?;
        if let Some(kubeconfig) = services().kubeconfig(self.unit.pod.as_ref()) {
            root.add_file(Path::new(KUBECONFIG), &kubeconfig.text)?;
        }
        Ok(root)
    }
}
