//! A command in a running container, for `pods/exec`, probes and hooks. It is a simulated process of its own.

use std::sync::Arc;

use harness_env::Env;
use harness_programs::{Crash, Owner, Pipes, Supervisor};
use harness_vtime::{Child, Rest, Stream};
use mini_apiserver::kubelet::engine::{Execution, Output};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use crate::container::Container;
use crate::shared::not_exact;

/// The exit code after `SIGKILL`.
pub(crate) const KILLED: i64 = 137;
/// The bytes that a command may write at one moment. More would fill the memory, as the clock stands still.
const OUTPUT_MAX: usize = 64 << 20;

/// Starts the simulated process of a command whose real process exists.
pub(crate) fn start(container: Arc<Container>, command: Supervisor, mut pipes: Pipes) -> Execution {
    let (input, inputs) = unbounded_channel();
    let (outputs, output) = unbounded_channel();
    let (kill, killed) = oneshot::channel();
    pipes.inputs = Some(inputs);
    let (machine, name) = (container.machine().to_owned(), format!("{} exec", container.name));
    let world = container.shared.world;
    world.start(&machine, &name, move |env| async move {
        let session = Session { container: &container, pipes, outputs, written: 0 };
        match session.run(&env, command, killed).await {
            Ok(()) => Ok(()),
            Err(error) => container.shared.fail(error).await,
        }
    });
    Execution { input, output, kill }
}

/// Connects a command to the kubelet.
struct Session<'a> {
    container: &'a Arc<Container>,
    pipes: Pipes,
    outputs: UnboundedSender<Output>,
    /// The bytes that the command has written at this moment.
    written: usize,
}

impl Session<'_> {
    async fn run(
        mut self,
        env: &Env,
        mut command: Supervisor,
        killed: oneshot::Receiver<()>,
    ) -> Result<(), harness_vtime::Error> {
        let ending = tokio::select! {
            biased;
            Ok(()) = killed => None,
            ending = command.run(env, &mut self) => Some(ending?),
        };
        let code = ending.as_ref().map_or(KILLED, |ending| ending.code.into());
        _ = self.outputs.send(Output::Exit(code));
        let Some(ending) = ending else { return Ok(()) };
        if let Some(crash) = ending.crash {
            self.container.report_worker(crash);
        }
        self.pipes.inputs = None;
        self.outputs = unbounded_channel().0;
        command.linger(env, &mut self).await
    }
}

impl Owner for Session<'_> {
    fn output(&mut self, bytes: &[u8]) {
        if !bytes.is_empty() {
            _ = self.outputs.send(Output::Standard(bytes.to_vec()));
        }
    }

    fn assertion(&mut self, line: &str) {
        self.container.shared.report("a command in a container", line);
    }

    fn doubt(&mut self, reason: &str) {
        self.container.shared.warn(not_exact(reason));
    }

    fn worker_crash(&mut self, crash: Crash) {
        self.container.report_worker(crash);
    }

    async fn inspect(&mut self, child: &mut Child, _: &Rest) -> bool {
        let has_moved = self.pipes.exchange(child, |stream, bytes| {
            self.written += bytes.len();
            _ = self.outputs.send(match stream {
                Stream::Output => Output::Standard(bytes.to_vec()),
                Stream::Error => Output::Error(bytes.to_vec()),
            });
        });
        if !has_moved {
            self.written = 0;
        }
        if self.written > OUTPUT_MAX {
            let limit = OUTPUT_MAX >> 20;
            let why =
                format!("a command in a container wrote more than {limit} MiB without blocking");
            return self.container.shared.fail(why).await;
        }
        has_moved
    }

    async fn input(&mut self, child: &mut Child) {
        self.pipes.receive(child).await;
    }
}
