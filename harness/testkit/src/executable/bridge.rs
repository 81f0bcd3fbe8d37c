//! The simulated process that drives a child without an own address, and copies between its loopback interface and
//! the simulated network.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use harness_env::{Env, Listener, Lock, Stream, Tasks};
use harness_programs::{Crash, Ending, Owner, Supervisor};
use harness_sim::World;
use harness_vtime::{Child, Connection, Event, Exit, Rest};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::sleep;

use super::log::Log;
use super::surroundings::Routes;
use crate::search::ProgramCrash;

/// The time that the last bytes of a child have to enter the network before its process ends.
const LINGER: Duration = Duration::from_millis(50);
const BUFFER_SIZE: usize = 16 * 1024;

/// What the programs of a run report to its host.
pub(super) struct Shared {
    pub log: Lock<Log>,
    /// When a child wrote the latest bytes of each connection, by its simulated address.
    pub sent: Lock<BTreeMap<SocketAddr, Duration>>,
    /// Why another run with the same seed can differ.
    pub doubt: OnceLock<String>,
    pub assertions: Lock<harness_containers::Assertions>,
    pub crashes: Lock<Vec<ProgramCrash>>,
    /// The reasons why a child cannot go on.
    pub failures: UnboundedSender<String>,
}

/// A reason to run the child.
pub(super) enum Input {
    Data(Connection, Vec<u8>),
    Closed(Connection),
    /// A connection for this port of the child.
    Accepted(Box<dyn Stream>, u16),
    Terminate,
}

/// Bytes of the child, with the time at which it wrote them.
type Outgoing = (Duration, Vec<u8>);

/// The ways of a child into the simulation.
pub(super) struct Bridge {
    pub world: World,
    pub shared: Arc<Shared>,
    /// Its name in the log.
    pub name: String,
    /// The name of its executable.
    pub program: String,
    pub routes: Routes,
    /// A port of the simulated machine, and the port of the child behind it.
    pub served: Option<(u16, u16)>,
    pub inbox: (UnboundedSender<Input>, UnboundedReceiver<Input>),
}

/// A bridge in use.
struct Run {
    bridge: Bridge,
    env: Env,
    tasks: Tasks,
    connections: BTreeMap<Connection, UnboundedSender<Outgoing>>,
    /// When the child has last sent bytes.
    sent: Option<Duration>,
}

impl Run {
    fn pass_on(&mut self, event: &Event) {
        let (bridge, now) = (&self.bridge, self.bridge.world.now());
        match event {
            Event::Line(_) => {}
            &Event::Opened { connection, port } => {
                let (env, server) = (self.env.clone(), bridge.routes[&port]);
                let stream = async move { env.connect(server).await.ok() };
                self.connections.insert(connection, bridge.link(&self.tasks, connection, stream));
            }
            Event::Data(connection, bytes) => {
                let sender = self.connections.get(connection);
                if sender.is_some_and(|sender| sender.send((now, bytes.clone())).is_ok()) {
                    self.sent = Some(now);
                }
            }
            Event::Closed(connection) => drop(self.connections.remove(connection)),
        }
    }
}

impl Owner for Run {
    fn line(&mut self, line: &str) {
        let Bridge { world, shared, name, .. } = &self.bridge;
        shared.log.lock().add(world.now(), name, line);
    }

    fn worker_crash(&mut self, crash: Crash) {
        self.bridge.note_crash(crash, true);
    }

    async fn inspect(&mut self, _: &mut Child, rest: &Rest) -> bool {
        rest.events.iter().for_each(|event| self.pass_on(event));
        false
    }

    fn assertion(&mut self, line: &str) {
        let Bridge { world, shared, name, .. } = &self.bridge;
        shared.assertions.lock().read(line, name, (world.now(), world.wall().0));
    }

    fn doubt(&mut self, reason: &str) {
        self.bridge.shared.doubt.get_or_init(|| harness_containers::not_exact(reason));
    }

    async fn input(&mut self, child: &mut Child) {
        let mut next = self.bridge.inbox.1.recv().await;
        while let Some(input) = next {
            match input {
                Input::Data(connection, bytes) => child.send(connection, &bytes),
                Input::Closed(connection) => {
                    self.connections.remove(&connection);
                    child.close(connection);
                }
                // If the child does not listen, the simulated connection ends.
                Input::Accepted(stream, port) => {
                    if let Ok(connection) = child.connect(port) {
                        let sender =
                            self.bridge.link(&self.tasks, connection, async { Some(stream) });
                        self.connections.insert(connection, sender);
                    }
                }
                Input::Terminate => child.terminate(),
            }
            next = self.bridge.inbox.1.try_recv().ok();
        }
    }
}

impl Bridge {
    /// Runs the child until it exits. Dropping the future kills it.
    pub async fn run(self, env: Env, mut program: Supervisor) -> Result<(), String> {
        let (world, tasks) = (self.world, env.tasks());
        if let Some((simulated, own)) = self.served {
            let listener = env.listen_port(simulated).await.map_err(|error| error.to_string())?;
            tasks.spawn(accept(listener, own, self.inbox.0.clone()));
        }
        let mut run =
            Run { bridge: self, env: env.clone(), tasks, connections: BTreeMap::new(), sent: None };
        let Ending { exit, crash, .. } = match program.run(&env, &mut run).await {
            Ok(ending) => ending,
            Err(error) => {
                let _ = run.bridge.shared.failures.send(error.to_string());
                std::future::pending().await
            }
        };
        if let Some(crash) = crash {
            run.bridge.note_crash(crash, false);
        }
        if run.sent == Some(world.now()) {
            sleep(LINGER).await;
        }
        if exit == Exit::Status(0) { Ok(()) } else { Err(exit.to_string()) }
    }

    fn note_crash(&self, crash: Crash, is_of_worker: bool) {
        let (at, program) = (self.world.now(), self.program.clone());
        self.shared.crashes.lock().push(ProgramCrash { at, program, is_of_worker, crash });
    }

    /// Copies between a connection of the child and a simulated one, until either ends.
    fn link(
        &self,
        tasks: &Tasks,
        connection: Connection,
        stream: impl Future<Output = Option<Box<dyn Stream>>> + Send + 'static,
    ) -> UnboundedSender<Outgoing> {
        let (sender, mut outgoing) = unbounded_channel::<Outgoing>();
        let (inbox, shared) = (self.inbox.0.clone(), self.shared.clone());
        tasks.spawn(async move {
            if let Some(stream) = stream.await {
                let address = stream.local_addr();
                let (mut reader, mut writer) = tokio::io::split(stream);
                let write = async {
                    while let Some((at, bytes)) = outgoing.recv().await {
                        shared.sent.lock().insert(address, at);
                        // After an error, the other half still reads what has arrived, and then ends.
                        let _ = writer.write_all(&bytes).await;
                    }
                };
                let read = async {
                    let mut buffer = vec![0; BUFFER_SIZE];
                    while let Ok(length @ 1..) = reader.read(&mut buffer).await {
                        let _ = inbox.send(Input::Data(connection, buffer[..length].to_vec()));
                    }
                };
                tokio::select! {
                    biased;
                    () = write => return,
                    () = read => {}
                }
            }
            let _ = inbox.send(Input::Closed(connection));
        });
        sender
    }
}

async fn accept(listener: Box<dyn Listener>, port: u16, inbox: UnboundedSender<Input>) {
    while let Ok(stream) = listener.accept().await {
        let _ = inbox.send(Input::Accepted(stream, port));
    }
}
