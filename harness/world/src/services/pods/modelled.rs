//! One run of a container of a manifest: its process, its probes and its end.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use harness_env::Lock;
use harness_env::host::BoxFuture;
use harness_scenario::manifests::probe_port;
use harness_sim::{Exit, Process, World};
use mini_apiserver::kubelet::engine::{Execution, Instance, Log};
use mini_apiserver::rest_client::accessors::items;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};

use super::certificates::Certificate;
use super::container::{self, Container, OUT_OF_MEMORY, Spec};
use crate::record::telemetry::Load;
use crate::services::network::routes::Ports;
use crate::services::service::{Pod, ServiceConfig};
use crate::services::simulated_images::RoleProgram;

/// The interval at which a container that is asked to stop looks for open requests.
const DRAIN_POLL: Duration = Duration::from_millis(100);
/// The exit code after `SIGKILL`, and that of a container that was lost with its machine.
const KILLED: i64 = 137;
const LOST: i64 = 255;
const REFUSED: &str = "connection refused";

/// A request that reaches a container without the network.
#[derive(Clone, Copy)]
enum Job {
    Request,
    Readiness,
    Liveness,
}

type Reply = oneshot::Sender<Result<(), String>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Signal {
    Terminate,
    Kill,
}

pub struct Run {
    /// The address of its process.
    pub address: IpAddr,
    world: World,
    process: Process,
    ports: Ports,
    jobs: mpsc::UnboundedSender<(Job, Reply)>,
    signal: watch::Sender<Option<Signal>>,
    /// It is set when the container begins to serve.
    container: Arc<OnceLock<Weak<Container>>>,
    /// The last measurement: its time, and the CPU time until then.
    measured: Lock<(Instant, Duration)>,
}

/// The sidecars of a pod that have a share in each request. Clones share them.
#[derive(Clone, Default)]
pub struct Sidecars(Arc<Lock<BTreeMap<String, Weak<Run>>>>);

impl Sidecars {
    pub fn add(&self, name: &str, run: &Arc<Run>) {
        self.0.lock().insert(name.to_owned(), Arc::downgrade(run));
    }

    /// Lets each sidecar that serves do its work for a request. The kubelet deals with the others. `moves` is called
    /// with the name of each, and without one when the request returns from it.
    ///
    /// # Errors
    /// The name of the one that has failed it.
    pub async fn pass(&self, moves: impl Fn(Option<&str>)) -> Result<(), String> {
        let all = self.0.lock().clone();
        for (name, run) in all {
            if let Some(run) = run.upgrade().filter(|run| run.serving().is_some()) {
                moves(Some(&name));
                let result = run.send(Job::Request).await;
                moves(None);
                result.map_err(|_| name)?;
            }
        }
        Ok(())
    }
}

impl Run {
    /// Starts a process on a machine, with a name and an address. Without a `program` it answers only jobs.
    pub fn start(
        world: World,
        (machine, name, address): (&str, &str, IpAddr),
        spec: Spec,
        config: ServiceConfig,
        program: Option<RoleProgram>,
        ports: Ports,
    ) -> Arc<Self> {
        let ((jobs, inbox), (signal, signals)) = (mpsc::unbounded_channel(), watch::channel(None));
        let container = Arc::new(OnceLock::new());
        let (serving, stopping) = (container.clone(), container.clone());
        let serve = move |container: Arc<Container>| async move {
            serving.get_or_init(|| Arc::downgrade(&container));
            container.spawn(answer_jobs(
                Arc::new(Pod::new(container.clone(), config)),
                container.clone(),
                inbox,
            ));
            match program {
                Some(program) => program(container).await,
                None => std::future::pending().await,
            }
        };
        let process = world.start_at(machine, name, address, move |env| async move {
            tokio::select! {
                biased;
                result = await_stop(signals, &stopping) => result,
                result = container::run(env, spec, serve) => result,
            }
        });
        let measured = Lock::new((Instant::now(), Duration::ZERO));
        Arc::new(Run { address, world, process, ports, jobs, signal, container, measured })
    }

    pub fn process(&self) -> &Process {
        &self.process
    }

    fn serving(&self) -> Option<Arc<Container>> {
        self.container.get().filter(|_| self.process.is_alive())?.upgrade()
    }

    fn lacks_certificate(&self) -> bool {
        self.serving()
            .is_some_and(|it| it.certificate.as_ref().is_some_and(Certificate::is_missing))
    }

    /// Returns the billionths of a core that it has used since the last call, and its memory.
    pub fn usage(&self) -> Option<[u64; 2]> {
        let container = self.serving()?;
        let (now, total) = (Instant::now(), container.cpu_time());
        let (before, earlier) = std::mem::replace(&mut *self.measured.lock(), (now, total));
        let cores = (now > before).then(|| (total - earlier).div_duration_f64(now - before))?;
        Some([(cores * 1e9) as u64, container.load().1])
    }

    fn send(&self, job: Job) -> BoxFuture<'static, Result<(), String>> {
        let (reply, answer) = oneshot::channel();
        let is_sent = self.serving().is_some() && self.jobs.send((job, reply)).is_ok();
        Box::pin(async move {
            is_sent.ok_or(REFUSED)?;
            answer.await.unwrap_or(Err("connection reset by peer".to_owned()))
        })
    }
}

async fn answer_jobs(
    prober: Arc<Pod>,
    container: Arc<Container>,
    mut inbox: mpsc::UnboundedReceiver<(Job, Reply)>,
) {
    while let Some((job, mut reply)) = inbox.recv().await {
        if reply.is_closed() {
            container.work_in_vain(1);
        }
        let (prober, own) = (prober.clone(), container.clone());
        container.spawn(async move {
            let calls = match job {
                Job::Request => &[][..],
                Job::Readiness if own.subscription.as_ref().is_some_and(|it| !it.has_synced()) => {
                    drop(reply.send(Err("it has received no routes yet".to_owned())));
                    return;
                }
                Job::Readiness => &own.profile.readiness_calls,
                Job::Liveness => &own.profile.liveness_calls,
            };
            // As with a request over the network, a caller that gives up ends it.
            tokio::select! {
                biased;
                () = reply.closed() => {}
                result = prober.probe(calls) => drop(reply.send(result)),
            }
        });
    }
}

/// Returns when a container has to end: after `SIGTERM` once it has no open request, and at once after `SIGKILL`.
async fn await_stop(
    mut signals: watch::Receiver<Option<Signal>>,
    container: &OnceLock<Weak<Container>>,
) -> Result<(), String> {
    drop(signals.wait_for(Option::is_some).await);
    if let Some(container) = container.get().and_then(Weak::upgrade) {
        container.is_stopping.send_replace(true);
    }
    while *signals.borrow() == Some(Signal::Terminate) {
        if container.get().and_then(Weak::upgrade).is_none_or(|it| it.is_idle()) {
            return Ok(());
        }
        sleep(DRAIN_POLL).await;
    }
    Err("killed".to_owned())
}

/// Returns the time of a hook that sleeps. Any other succeeds at once.
fn hook_time(hook: &Value) -> Duration {
    let words = items(hook, "/exec/command").iter().filter_map(Value::as_str);
    let words = words.flat_map(|word| word.split([' ', ';', '\n']));
    let mut after = words.skip_while(|word| word.rsplit('/').next() != Some("sleep"));
    let seconds = after.nth(1).and_then(|word| word.trim_end_matches('s').parse::<u32>().ok());
    Duration::from_secs(hook["sleep"]["seconds"].as_u64().or(seconds.map(u64::from)).unwrap_or(0))
}

impl Instance for Run {
    fn exited(&self) -> BoxFuture<'static, i64> {
        let process = self.process.clone();
        Box::pin(async move {
            match process.exited().await {
                Exit::Returned(Ok(())) => 0,
                Exit::Returned(Err(why)) if why != OUT_OF_MEMORY => 1,
                Exit::PowerLost => LOST,
                _ => KILLED,
            }
        })
    }

    fn is_out_of_memory(&self) -> bool {
        self.process.exit() == Some(Exit::Returned(Err(OUT_OF_MEMORY.to_owned())))
    }

    fn answer(&self, name: &str, action: &Value) -> Option<BoxFuture<'static, Result<(), String>>> {
        let is_closed = |port: &u64| self.ports.as_ref().is_some_and(|open| !open.contains(port));
        let closed = probe_port(action).as_u64().filter(is_closed);
        Some(match name {
            "postStart" | "preStop" => {
                let time = hook_time(action);
                Box::pin(async move {
                    crate::base::retry::wait(time).await;
                    Ok(())
                })
            }
            _ if closed.is_some() => Box::pin(std::future::ready(
                closed.map_or(Ok(()), |it| Err(format!("port {it}: {REFUSED}"))),
            )),
            "Readiness" if self.lacks_certificate() => {
                Box::pin(std::future::ready(Err("it has no certificate yet".to_owned())))
            }
            // The kernel accepts the connection, however busy the program is.
            _ if action["tcpSocket"].is_object() => {
                Box::pin(std::future::ready(self.serving().map(drop).ok_or(REFUSED.to_owned())))
            }
            "Readiness" => self.send(Job::Readiness),
            _ => self.send(Job::Liveness),
        })
    }

    fn terminate(&self) {
        self.signal.send_modify(|signal| *signal = signal.or(Some(Signal::Terminate)));
    }

    fn kill(&self) {
        self.signal.send_replace(Some(Signal::Kill));
        // The simulator records its own kill as a fault, so that is only for a process that reads no signal.
        if self.world.is_paused(&self.process) {
            self.world.kill(&self.process);
        }
    }

    fn message(&self) -> String {
        String::new()
    }

    fn log(&self) -> watch::Receiver<Log> {
        watch::channel(Log::default()).1
    }

    fn exec(&self, _: Vec<String>, _: bool) -> BoxFuture<'static, Result<Execution, String>> {
        Box::pin(std::future::ready(Err("its image has no program".to_owned())))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hook_takes_the_time_of_its_sleep() {
        let exec = |words: &[&str]| json!({ "exec": { "command": words } });
        let hooks = [
            exec(&["/bin/sleep", "15"]),
            exec(&["sh", "-c", "sleep 5s; nginx -s quit"]),
            exec(&["nginx", "-s", "quit"]),
            json!({ "sleep": { "seconds": 7 } }),
        ];
        assert_eq!(hooks.map(|hook| hook_time(&hook).as_secs()), [15, 5, 0, 7]);
    }
}
