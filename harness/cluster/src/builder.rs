//! Configures a simulation and executes one run of it.

use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use harness_sim::{Config, MachineSpec, World};
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

use crate::hosts::{TEST_HOST, spare_host};
use crate::report::{Failure, Run, Transcript};
use crate::{Etcd, Result, Sim};

const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns a simulation builder. By default, the simulation has only the hosts that the test adds.
pub fn sim() -> Builder {
    Builder {
        seed: 0,
        time_limit: Duration::from_secs(600),
        max_hosts: 16,
        preemption: 0.0,
        shuffles_tasks: true,
        etcd: None,
        #[cfg(feature = "kubernetes")]
        kubernetes: None,
        #[cfg(feature = "mesh")]
        mesh: None,
    }
}

/// The configuration of a simulation. See [`sim()`].
#[derive(Clone, Debug)]
#[must_use = "call `run` or `sweep` to start the simulation"]
pub struct Builder {
    pub(crate) seed: u64,
    time_limit: Duration,
    pub(crate) max_hosts: usize,
    preemption: f64,
    pub(crate) shuffles_tasks: bool,
    pub(crate) etcd: Option<Etcd>,
    #[cfg(feature = "kubernetes")]
    pub(crate) kubernetes: Option<crate::kubernetes::Settings>,
    #[cfg(feature = "mesh")]
    pub(crate) mesh: Option<mini_mesh::Version>,
}

impl Builder {
    /// Adds an etcd cluster. It has a leader when the test starts.
    pub fn etcd(self, etcd: Etcd) -> Self {
        Builder { etcd: Some(etcd), ..self }
    }

    /// Sets the seed for [`run`](Self::run). The default is 0, and `ANATOMY_SEED` overrides it.
    pub fn seed(self, seed: u64) -> Self {
        Builder { seed, ..self }
    }

    /// Fails the test after this much virtual time. The default is 10 minutes.
    pub fn time_limit(self, time_limit: Duration) -> Self {
        Builder { time_limit, ..self }
    }

    /// Sets how many hosts the test can add. The default is 16; unused ones cost a little time.
    pub fn max_hosts(self, max_hosts: usize) -> Self {
        Builder { max_hosts, ..self }
    }

    /// Sets the probability that a goroutine of the [modelled etcd client](crate::etcd::client) is
    /// preempted at a point where the real client has a race. The default is 0.
    ///
    /// # Panics
    /// If the probability is not between 0 and 1.
    #[track_caller]
    pub fn preemption(self, probability: f64) -> Self {
        assert!((0.0..=1.0).contains(&probability), "preemption must be between 0 and 1");
        Builder { preemption: probability, ..self }
    }

    /// Sets whether the seed varies the order of ready tasks in your hosts, clients and pods. It
    /// does by default.
    ///
    /// A host's main future can be delayed whenever it is woken. A `tokio::spawn` task can be
    /// delayed where it awaits a tokio timer, channel or `JoinHandle`, or a socket, as if it
    /// had used up its cooperative budget. tokio offers no way to delay it elsewhere, for example
    /// before its first `await`, after `yield_now`, or in the queue of a lock.
    pub fn shuffle_tasks(self, shuffles_tasks: bool) -> Self {
        Builder { shuffles_tasks, ..self }
    }

    /// Returns the machines that exist before the test adds any.
    pub(crate) fn machines(&self) -> Vec<MachineSpec> {
        let mut machines = vec![MachineSpec::new(TEST_HOST)];
        machines.extend(self.etcd.iter().flat_map(Etcd::machines));
        #[cfg(feature = "kubernetes")]
        machines.extend(self.kubernetes.iter().flat_map(|it| it.machines()));
        machines
    }

    /// Runs the test once. `replay` is the command that repeats this seed.
    pub(crate) fn execute<T: Send>(
        &self,
        seed: u64,
        replay: String,
        test: &(impl AsyncFn(Sim) -> Result<T> + Sync),
    ) -> Result<Run<T>, Failure> {
        let spares = (0..self.max_hosts).map(|index| MachineSpec::new(spare_host(index)));
        let config = Config::new(seed).preemption(self.preemption);
        let config = self.machines().into_iter().chain(spares).fold(config, Config::machine);
        let director = async |world| {
            let mut value = None;
            let sim = Sim::enter(world, self.clone());
            let test = async {
                value = Some(test(sim).await?);
                sim.finish_clients().await;
                // Lets a host run that was added at the last moment.
                sleep(Duration::from_millis(1)).await;
                Ok(())
            };
            LocalSet::new().run_until(self.supervise(sim, world, test.boxed_local())).await;
            let transcript = Transcript::new(sim, replay);
            (sim.leave().map_or(Ok(value), Err), transcript)
        };
        harness_sim::run_then(config, director, |report| match report.result {
            (Ok(value), transcript) => {
                let value = value.expect("a run without a failure has finished its test");
                Ok(Run { seed, digest: report.digest, value, transcript })
            }
            (Err(message), transcript) => Err(Failure::new(seed, message, &transcript)),
        })
    }

    /// Starts the cluster and runs the test until it returns or something fails.
    async fn supervise(&self, sim: Sim, world: World, test: impl Future<Output = Result>) {
        world.on_any_panic(move |panic| {
            let name = crate::hosts::process_label(&panic.machine, &panic.process);
            sim.fail(format!("{name} panicked: {}", panic.message));
        });
        world.on_busy_loop(|| {
            let message = "tasks ran a million times without virtual time passing; a loop probably retries or yields without sleeping";
            Sim::current().inspect(|sim| sim.fail(message.to_owned()));
        });
        let main = async {
            timeout(START_TIMEOUT, sim.start_cluster())
                .await
                .map_err(|_| "the cluster did not start")??;
            tokio::select! {
                biased;
                result = refuse_blocking(sim, test) => result,
                () = sleep(self.time_limit) => {
                    let limit = self.time_limit;
                    sim.fail(format!("the test did not finish within {limit:?} of virtual time; if it needs longer, set `time_limit`"));
                    Ok(())
                }
            }
        };
        let result = tokio::select! {
            biased;
            () = sim.failed() => return,
            result = AssertUnwindSafe(main).catch_unwind() => result,
        };
        if let Ok(Err(error)) = &result {
            sim.fail(format!("the test returned an error: {}", error.report()));
        }
        // Panics are reported between polls.
        tokio::task::yield_now().await;
        if result.is_err() {
            sim.fail("the test panicked".to_owned());
        }
    }
}

/// Fails the run if the test starts a blocking thread. The simulator only guards hosts, because
/// the test has to be able to run programs: insta calls cargo, for example.
async fn refuse_blocking(sim: Sim, test: impl Future<Output = Result>) -> Result {
    let (mut test, runtime) = (pin!(test), tokio::runtime::Handle::current().metrics());
    poll_fn(|context| {
        let polled = test.as_mut().poll(context);
        if runtime.num_blocking_threads() > 0 {
            let message = "the test used `spawn_blocking` or `tokio::fs`, but the seed cannot control threads; \
                           call the blocking function directly";
            sim.fail(message.to_owned());
        }
        polled
    })
    .await
}
