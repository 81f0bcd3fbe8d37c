//! One run of a container: the simulated process that drives its program.

use std::io::Read;
use std::sync::{Arc, OnceLock, Weak};

use harness_env::host::BoxFuture;
use harness_env::{Env, Lock};
use harness_sim::Process;
use harness_vtime::{Child, Error, Event, Exit, Host, Interior};
use mini_apiserver::kubelet::engine::{ContainerConfig, Execution, Instance, Log};
use mini_apiserver::rest_client::accessors;
use serde_json::Value;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use crate::exec;
use crate::pod::Pod;
use crate::program::Program;
use crate::runtime::{Notice, Shared};

/// The exit code after `SIGKILL`, and that of a container that was lost with its machine.
pub(crate) const KILLED: i64 = 137;
const LOST: i64 = 255;
/// The number of lines that a container keeps for `pods/log`.
const LINES_MAX: usize = 2_000;
/// The bytes of a termination message (`MaxContainerTerminationMessageLength`).
const MESSAGE_MAX: u64 = 4096;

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
    pub(crate) pod: Arc<Pod>,
    pub(crate) shared: Weak<Shared>,
    itself: Weak<Container>,
    process: OnceLock<Process>,
    inbox: UnboundedSender<Input>,
    log: watch::Sender<Log>,
    pub(crate) state: Lock<State>,
}

#[derive(Default)]
pub(crate) struct State {
    /// While it runs.
    pub surroundings: Option<(Arc<Program>, Interior)>,
    /// Its program and its commands, as the network knows them.
    pub members: Vec<u64>,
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

impl Container {
    /// Starts a container. An error is a mistake of its pod.
    pub(crate) async fn start(
        shared: Arc<Shared>,
        pod: Arc<Pod>,
        config: ContainerConfig,
    ) -> Result<Arc<Self>, String> {
        let (name, key) = (name_of(&config), (pod.uid().to_owned(), config.name.clone()));
        let previous = shared.state.lock().runs.get(&key).and_then(|runs| runs.first().cloned());
        let incarnation = previous.as_ref().map_or(0, |previous| previous.incarnation + 1);
        let (program, mut child) =
            spawn(&shared, &pod, &config, incarnation).await.inspect_err(|why| {
                shared
                    .notify(Notice::Warning(format!("the container {name} does not start: {why}")));
            })?;
        let (inbox, inputs) = unbounded_channel();
        let state = State {
            surroundings: child.interior().ok().map(|interior| (Arc::new(program), interior)),
            members: vec![child.join(&pod.interface)],
            ..State::default()
        };
        let container = Arc::new_cyclic(|itself| Container {
            label: label(&pod.config.object, &config.name),
            is_task: is_task(&pod.config.object, &config.name),
            name,
            image: config.image,
            incarnation,
            pod,
            shared: Arc::downgrade(&shared),
            itself: itself.clone(),
            process: OnceLock::new(),
            inbox,
            log: watch::Sender::default(),
            state: Lock::new(state),
        });
        let (own, world, all) = (container.clone(), shared.world, shared.clone());
        let process = world.start(&container.pod.machine, &container.name, move |env| async move {
            own.run(&all, &env, child, inputs).await
        });
        container.process.get_or_init(|| process.clone());
        let own = container.clone();
        world.spawn(async move {
            process.exited().await;
            own.release();
        });
        shared
            .state
            .lock()
            .runs
            .insert(key, [container.clone()].into_iter().chain(previous).collect());
        shared.on_start.get().inspect(|handler| handler(&container));
        Ok(container)
    }

    /// Returns the name of the process that holds the address and the sockets of its pod.
    #[doc(hidden)]
    pub fn pod_process(&self) -> String {
        Pod::process_name(&self.pod.config)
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
    fn explain(&self, shared: &Shared, exit: Exit) {
        let program = self.state.lock().surroundings.as_ref().map(|(it, _)| it.clone());
        if let Some(name) =
            program.as_ref().filter(|_| exit != Exit::Status(0)).and_then(|it| it.displacer())
        {
            shared.notify(Notice::Warning(format!(
                "{} has not run the command for its image, because its own `command` begins with `{name}`, which \
                 exists here; remove that `command` from the manifest, or give the image as a folder or an archive",
                self.label
            )));
        }
    }

    /// Lets the program look at its files.
    pub(crate) fn wake(&self) {
        let _ = self.inbox.send(Input::Wake);
    }

    async fn run(
        self: Arc<Self>,
        shared: &Shared,
        env: &Env,
        mut child: Child,
        inputs: UnboundedReceiver<Input>,
    ) -> Result<(), String> {
        let mut run = Run { container: &self, shared, env, inputs, is_asked: false };
        let exit = match child.drive(shared.world, env, &mut run).await {
            Ok(exit) => exit,
            Err(error) => shared.fail(error).await,
        };
        self.state.lock().code = Some(code_of(exit));
        if !run.is_asked {
            self.explain(shared, exit);
            shared.notify(Notice::Exited(self.clone(), shared.world.now(), exit));
        }
        Ok(())
    }

    fn write(self: &Arc<Self>, shared: &Shared, env: &Env, line: String) {
        self.log.send_modify(|log| {
            log.lines.push_back((env.wall(), line.clone()));
            if log.lines.len() > LINES_MAX {
                log.lines.pop_front();
                log.dropped += 1;
            }
        });
        shared.notify(Notice::Line(self.clone(), shared.world.now(), line));
    }

    /// Frees the file system of a container that has ended, and keeps its termination message.
    fn release(&self) {
        let mut state = self.state.lock();
        let Some(((program, _), shared)) = state.surroundings.take().zip(self.shared.upgrade())
        else {
            return;
        };
        let (path, mut bytes) = (shared.store.path(&program.message), Vec::new());
        let _ =
            std::fs::File::open(&path).and_then(|it| it.take(MESSAGE_MAX).read_to_end(&mut bytes));
        let _ = std::fs::remove_file(path);
        state.message = String::from_utf8_lossy(&bytes).into_owned();
    }
}

/// A container around its program.
struct Run<'a> {
    container: &'a Arc<Container>,
    shared: &'a Shared,
    env: &'a Env,
    inputs: UnboundedReceiver<Input>,
    /// Whether the program was told to stop.
    is_asked: bool,
}

impl Host for Run<'_> {
    async fn take(&mut self, event: Event) {
        if let Event::Line(line) = event {
            self.container.write(self.shared, self.env, line);
        }
    }

    fn doubt(&mut self, reason: &str) {
        self.shared.notify(Notice::Warning(not_exact(reason)));
    }

    async fn give(&mut self, child: &mut Child) {
        if let Input::Terminate = self.inputs.recv().await.expect("the container has a sender") {
            self.is_asked = true;
            child.terminate();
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
        self.shared.upgrade().inspect(|shared| shared.world.kill(self.process()));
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
        Box::pin(exec::start(self.itself.upgrade().expect("it is borrowed"), command, has_terminal))
    }
}

/// Creates the real process of a container.
async fn spawn(
    shared: &Shared,
    pod: &Pod,
    config: &ContainerConfig,
    incarnation: u64,
) -> Result<(Program, Child), String> {
    let image = shared.image(&config.image).ok_or("its image has no program")?;
    let is_machine = image.is_machine;
    let program = Program::new(shared, pod, image, config)?;
    let seed = shared.world.rng(&format!("container {} {incarnation}", name_of(config))).bits();
    let (mut launch, path) = program.launch(&program.command(config), seed)?;
    launch
        .root(program.root.clone(), program.ids, path)
        .hostname(&pod.config.hostname)
        .address(pod.config.ip);
    match launch.spawn_in(shared.world).await {
        Ok(child) => Ok((program, child)),
        Err(error @ Error::Start { .. }) if !is_machine => Err(error.to_string()),
        Err(error) if error.to_string().contains("Permission denied") => {
            shared
                .fail(format!(
                    "{error}; a container has no special rights on the files of other users"
                ))
                .await
        }
        Err(error) => shared.fail(error).await,
    }
}

/// The warning for a run in which a spinning thread was preempted.
pub const NOT_EXACT: &str = "a program has computed for long without waiting, so real time has decided when its other \
                         threads ran, and two runs can differ";

/// Returns the warning for a [doubt](Host::doubt).
#[doc(hidden)]
pub fn not_exact(reason: &str) -> String {
    format!("a program {reason}, and two runs can differ")
}

pub(crate) fn code_of(exit: Exit) -> i64 {
    match exit {
        Exit::Status(status) => status.into(),
        Exit::Signal(signal) => 128 + i64::from(signal),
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
