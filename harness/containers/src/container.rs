//! One run of a container: the simulated process that drives its program.

use std::io::{Read, Seek, SeekFrom};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock, WallTime};
use harness_programs::{Crash, Ending, Owner, Pipes, Streams, Supervisor};
use harness_sim::Process;
use harness_vtime::{Child, Error, Forward};
use mini_apiserver::kubelet::engine::{ContainerConfig, Execution, Instance, Log};
use mini_apiserver::rest_client::accessors;
use serde_json::Value;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use crate::exec::{self, KILLED};
use crate::pod::Pod;
use crate::program::{self, Program};
use crate::shared::{Shared, not_exact};

/// The exit code of a container that was lost with its machine.
const LOST: i64 = 255;
/// The bytes that count at the end of a termination message (`MaxContainerTerminationMessageLength`).
const MESSAGE_MAX: u64 = 4096;

/// Something that has happened to the containers of a run.
pub enum Notice {
    /// A container has written a line at this time.
    Line(Arc<Container>, Duration, String),
    /// Its program has ended at this time, and the kubelet had not asked for that.
    Exited(Arc<Container>, Duration, Ending),
    /// Its program has ended with a crash at this time, whether or not it was asked to end.
    Crashed(Arc<Container>, Duration, Crash),
    /// A subprocess, a thread or a command in it has crashed at this time, and it has gone on.
    WorkerCrashed(Arc<Container>, Duration, Crash),
    /// A sentence on something that differs from a real cluster.
    Warning(String),
    /// A sentence on why the run cannot go on.
    Failure(String),
}

/// One run of a container.
pub struct Container {
    /// `NAMESPACE/POD/CONTAINER`.
    pub name: String,
    /// The name of its pod, with its own if the pod has several containers.
    pub label: String,
    /// Its image.
    pub image: String,
    /// The number of its earlier runs.
    pub incarnation: u64,
    /// Whether it is meant to end: it is an init container, or its pod does not always restart it.
    pub is_task: bool,
    pod: Arc<Pod>,
    pub(crate) shared: Arc<Shared>,
    notices: UnboundedSender<Notice>,
    stop_signal: i32,
    itself: Weak<Container>,
    process: OnceLock<Process>,
    inbox: UnboundedSender<Input>,
    log: watch::Sender<Log>,
    state: Lock<State>,
}

#[derive(Default)]
struct State {
    /// While it runs.
    surroundings: Option<(Arc<Program>, harness_programs::Container)>,
    /// Its program and its commands, as the network knows them.
    members: Vec<u64>,
    /// The time of its latest output.
    written_at: WallTime,
    code: Option<i64>,
    message: String,
}

enum Input {
    Wake,
    Terminate,
}

pub(crate) fn name_of(config: &ContainerConfig) -> String {
    format!("{}/{}", accessors::key(&config.pod.object), config.name)
}

pub(crate) fn warn_of_start(shared: &Shared, config: &ContainerConfig, why: &str) {
    shared.warn(format!("the container {} does not start: {why}", name_of(config)));
}

impl Container {
    /// Starts a container. An error is a mistake of its pod.
    pub(crate) async fn start(
        shared: Arc<Shared>,
        notices: UnboundedSender<Notice>,
        pod: Arc<Pod>,
        config: ContainerConfig,
        incarnation: u64,
    ) -> Result<Arc<Self>, String> {
        let name = name_of(&config);
        let spawned = spawn(&shared, &pod, &config, incarnation).await;
        let (program, mut supervisor) =
            spawned.inspect_err(|why| warn_of_start(&shared, &config, why))?;
        let stop_signal = program.image.stop_signal;
        let (inbox, inputs) = unbounded_channel();
        let state = State {
            surroundings: Some((Arc::new(program), supervisor.container())),
            members: vec![supervisor.child.join(&pod.interface)],
            ..State::default()
        };
        let container = Arc::new_cyclic(|itself| Container {
            label: label(&pod.config.object, &config.name),
            is_task: is_task(&pod.config.object, &config.name),
            name,
            image: config.image,
            incarnation,
            pod,
            shared,
            notices,
            stop_signal,
            itself: itself.clone(),
            process: OnceLock::new(),
            inbox,
            log: watch::Sender::default(),
            state: Lock::new(state),
        });
        let (own, world) = (container.clone(), container.shared.world);
        let process = world.start(&container.pod.machine, &container.name, move |env| async move {
            own.run(&env, supervisor, inputs).await
        });
        container.process.get_or_init(|| process.clone());
        let own = container.clone();
        world.spawn(async move {
            process.exited().await;
            own.release();
        });
        Ok(container)
    }

    /// Returns the name of the process that holds the address and the sockets of its pod.
    pub fn pod_process(&self) -> String {
        Pod::process_name(&self.pod.config)
    }

    /// Returns the address of its pod.
    pub fn address(&self) -> std::net::IpAddr {
        self.pod.config.ip
    }

    /// Returns the host name of its pod.
    pub fn hostname(&self) -> &str {
        &self.pod.config.hostname
    }

    /// Returns the machine of its node.
    pub fn machine(&self) -> &str {
        &self.pod.machine
    }

    /// Returns its simulated process, whose end is that of the program.
    pub fn process(&self) -> &Process {
        self.process.get().expect("a container has started")
    }

    /// Returns its pod, as the API had it at the start.
    pub fn pod(&self) -> Arc<Value> {
        self.pod.config.object.clone()
    }

    pub(crate) fn is_sender(&self, member: u64) -> bool {
        self.state.lock().members.contains(&member)
    }

    /// Warns if the container has failed without running the command of its image.
    fn explain(&self, ending: &Ending) {
        let program = self.state.lock().surroundings.as_ref().map(|(it, _)| it.clone());
        if let Some(name) =
            program.as_ref().filter(|_| !ending.is_success()).and_then(|it| it.displacer())
        {
            self.shared.warn(format!(
                "{} has not run the command for its image, because its own `command` begins with `{name}`, which \
                 exists here; remove that `command` from the manifest, or give the image as a folder or an archive",
                self.label
            ));
        }
    }

    /// Lets the program look at its files.
    pub(crate) fn wake(&self) {
        let _ = self.inbox.send(Input::Wake);
    }

    async fn run(
        self: Arc<Self>,
        env: &Env,
        mut supervisor: Supervisor,
        inputs: UnboundedReceiver<Input>,
    ) -> Result<(), String> {
        let shared = &self.shared;
        let ending = match supervisor.run(env, &mut Run { container: &self, env, inputs }).await {
            Ok(ending) => ending,
            Err(error) => shared.fail(error).await,
        };
        self.end_log();
        self.state.lock().code = Some(ending.code.into());
        if let Some(crash) = ending.crash.clone() {
            let _ = self.notices.send(Notice::Crashed(self.clone(), shared.world.now(), crash));
        }
        if !ending.is_asked {
            self.explain(&ending);
            let _ = self.notices.send(Notice::Exited(self.clone(), shared.world.now(), ending));
        }
        Ok(())
    }

    /// Starts a command without input, and streams its output to `receiver`.
    ///
    /// # Errors
    /// Why the command does not start.
    pub async fn exec_forwarded(
        self: Arc<Self>,
        words: Vec<String>,
        receiver: Forward,
    ) -> Result<Execution, String> {
        self.start_command(words, Streams::Forwarded(receiver)).await
    }

    async fn start_command(
        self: Arc<Self>,
        words: Vec<String>,
        streams: Streams,
    ) -> Result<Execution, String> {
        let running = self.state.lock().surroundings.clone().filter(|_| self.process().is_alive());
        let (program, inside) = running.ok_or("container is in CONTAINER_EXITED state")?;
        let number = self.state.lock().members.len();
        let stream = format!("command {number} of {} {}", self.name, self.incarnation);
        let shared = self.shared.clone();
        let seed = shared.world.rng(&stream).bits();
        let (mut launch, path) = program.launch(&program.substitute(&words), seed)?;
        if matches!(streams, Streams::Terminal(_)) {
            launch.env("TERM", program::TERMINAL);
        }
        let pipes = Pipes::new(&mut launch, streams);
        let mut pipes = pipes.map_err(|error| format!("cannot create its streams: {error}"))?;
        let mut command = match inside.exec(shared.world, launch, path) {
            Ok(command) => command,
            Err(error @ Error::Start { .. }) => return Err(error.to_string()),
            Err(error) if !self.process().is_alive() => return Err(error.to_string()),
            Err(error) => shared.fail(error).await,
        };
        pipes.attach(&mut command.child);
        self.state.lock().members.push(command.child.join(&self.pod.interface));
        Ok(exec::start(self, command, pipes))
    }

    pub(crate) fn report_worker(self: &Arc<Self>, crash: Crash) {
        let _ =
            self.notices.send(Notice::WorkerCrashed(self.clone(), self.shared.world.now(), crash));
    }

    fn end_log(&self) {
        let at = self.state.lock().written_at;
        self.log.send_modify(|log| log.end_line(at));
    }

    /// Frees the file system of a container that has ended, and keeps its termination message.
    fn release(&self) {
        self.end_log();
        let mut state = self.state.lock();
        let Some((program, _)) = state.surroundings.take() else { return };
        let (path, mut bytes) = (self.shared.store.path(&program.message), Vec::new());
        let _ = std::fs::File::open(&path).and_then(|mut file| {
            file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(MESSAGE_MAX)))?;
            file.read_to_end(&mut bytes)
        });
        let _ = std::fs::remove_file(path);
        state.message = String::from_utf8_lossy(&bytes).into_owned();
    }
}

/// A container around its program.
struct Run<'a> {
    container: &'a Arc<Container>,
    env: &'a Env,
    inputs: UnboundedReceiver<Input>,
}

impl Owner for Run<'_> {
    fn line(&mut self, line: &str) {
        let now = self.container.shared.world.now();
        let _ = self.container.notices.send(Notice::Line(self.container.clone(), now, line.into()));
    }

    fn output(&mut self, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.container.state.lock().written_at = self.env.wall();
            self.container.log.send_modify(|log| log.append(self.env.wall(), bytes));
        }
    }

    fn worker_crash(&mut self, crash: Crash) {
        self.container.report_worker(crash);
    }

    fn assertion(&mut self, line: &str) {
        self.container.shared.report(&self.container.label, line);
    }

    fn doubt(&mut self, reason: &str) {
        self.container.shared.warn(not_exact(reason));
    }

    async fn input(&mut self, child: &mut Child) {
        if let Input::Terminate = self.inputs.recv().await.expect("the container has a sender") {
            child.signal(self.container.stop_signal);
        }
    }
}

impl Instance for Container {
    fn exited(&self) -> BoxFuture<'static, i64> {
        let container = self.itself.upgrade().expect("it is borrowed");
        Box::pin(async move {
            let is_lost = container.process().exited().await == harness_sim::Exit::PowerLost;
            container.state.lock().code.unwrap_or(if is_lost { LOST } else { KILLED })
        })
    }

    fn terminate(&self) {
        let _ = self.inbox.send(Input::Terminate);
    }

    fn kill(&self) {
        self.shared.world.kill(self.process());
    }

    fn message(&self) -> String {
        if !self.process().is_alive() {
            self.release();
        }
        self.state.lock().message.clone()
    }

    fn log(&self) -> watch::Receiver<Log> {
        self.log.subscribe()
    }

    fn exec(
        &self,
        command: Vec<String>,
        has_terminal: bool,
    ) -> BoxFuture<'static, Result<Execution, String>> {
        let streams =
            if has_terminal { Streams::Terminal(watch::channel([0, 0]).1) } else { Streams::Pipes };
        Box::pin(self.itself.upgrade().expect("it is borrowed").start_command(command, streams))
    }

    fn exec_in_terminal(
        &self,
        command: Vec<String>,
        size: watch::Receiver<[u16; 2]>,
    ) -> BoxFuture<'static, Result<Execution, String>> {
        Box::pin(
            self.itself
                .upgrade()
                .expect("it is borrowed")
                .start_command(command, Streams::Terminal(size)),
        )
    }
}

/// Creates the real process of a container.
async fn spawn(
    shared: &Shared,
    pod: &Pod,
    config: &ContainerConfig,
    incarnation: u64,
) -> Result<(Program, Supervisor), String> {
    let image = shared.image(&config.image).ok_or("its image has no program")?;
    let is_machine = image.is_machine;
    let program = Program::new(shared, pod, image, config)?;
    let seed = shared.world.rng(&format!("container {} {incarnation}", name_of(config))).bits();
    let (mut launch, path) = program.launch(&program.command(config), seed)?;
    launch
        .root(program.root.clone(), program.ids, path)
        .groups(program.groups.clone())
        .hostname(&pod.config.hostname)
        .address(pod.config.ip)
        .label(label(&pod.config.object, &config.name))
        .keep_output();
    let spec = program::spec_of(config);
    if spec["tty"] == true {
        launch.terminal();
    } else if spec["stdin"] == true {
        launch.open_input();
    }
    if is_machine {
        launch.permission_hint("a container has no special access to other users' files");
    }
    match Supervisor::start(shared.world, launch) {
        Ok(supervisor) => Ok((program, supervisor)),
        Err(error @ Error::Start { .. }) if !is_machine => Err(error.to_string()),
        Err(error) => shared.fail(error).await,
    }
}

fn label(pod: &Value, container: &str) -> String {
    let lists = ["/spec/initContainers", "/spec/containers"];
    match lists.map(|list| accessors::items(pod, list).len()) {
        [0, 1] => accessors::name(pod).to_owned(),
        _ => format!("{}/{container}", accessors::name(pod)),
    }
}

fn is_task(pod: &Value, container: &str) -> bool {
    let mut init = accessors::items(pod, "/spec/initContainers").iter();
    let init = init.find(|it| it["name"] == container);
    init.unwrap_or(&pod["spec"])["restartPolicy"] != "Always"
}
