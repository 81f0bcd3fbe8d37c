//! Executes one run.

use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use harness_sim::{Config, Digest, MachineSpec, World, chance};
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

use crate::directory::Directory;
use crate::hosts::spare_host;
use crate::report::{Failure, Run, Transcript, print_uncaptured, print_warnings};
use crate::search::{Detail, Trace};
use crate::seeds::number_from_env;
use crate::stuck::stall_handler;
use crate::{Builder, Result, Sim, artifacts};

const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Everything that remains of a run.
pub(crate) struct Execution<T> {
    pub result: Result<T, String>,
    pub digest: Digest,
    pub transcript: Transcript,
    pub trace: Trace,
}

impl Builder {
    /// Runs the test once. `replay` is the command that repeats this seed.
    pub(crate) fn execute<T: Send>(
        &self,
        seed: u64,
        replay: String,
        test: &(impl AsyncFn(Sim) -> Result<T> + Sync),
    ) -> Result<Run<T>, Failure> {
        let is_replay = self.schedule.is_some() || number_from_env::<u64>("ANATOMY_SEED").is_some();
        let builder = Builder { detail: Detail { is_replay, ..self.detail }, ..self.clone() };
        let Execution { result, digest, transcript, trace } =
            chance::ignore(|| builder.execute_traced(seed, replay, test));
        if result.is_ok()
            && let Some(line) = &transcript.artifacts
        {
            print_uncaptured(line);
        }
        print_warnings(&transcript.warnings);
        match (result, self.schedule.as_ref().and_then(|it| trace.missing_fault(it))) {
            (Ok(value), None) => Ok(Run { seed, digest, value, transcript }),
            (Err(message), _) | (_, Some(message)) => Err(Failure::new(seed, message, &transcript)),
        }
    }

    pub(crate) fn execute_traced<T: Send>(
        &self,
        seed: u64,
        replay: String,
        test: &(impl AsyncFn(Sim) -> Result<T> + Sync),
    ) -> Execution<T> {
        let config = self.simulator_config(seed, &replay);
        // Destructors can use the files until the simulator has dropped all tasks.
        let directory = Arc::<Directory>::default();
        let artifacts = artifacts::requested_directory().filter(|_| self.detail.has_report);
        let director = async |world: World| {
            let mut value = None;
            let sim = Sim::enter(world, self.clone(), directory.clone());
            if self.detail.has_report {
                sim.observe_io();
            }
            if artifacts.is_some() {
                world.capture_packets();
            }
            let test = async {
                value = Some(test(sim).await?);
                sim.finish_clients().await;
                // Lets a host run that was added at the last moment.
                sleep(Duration::from_millis(1)).await;
                sim.check_settings();
                #[cfg(feature = "kubernetes")]
                sim.check_images();
                Ok(())
            };
            LocalSet::new().run_until(self.supervise(sim, world, test.boxed_local())).await;
            #[cfg(feature = "kubernetes")]
            sim.log_pod_problems();
            sim.warn_of_unread_variables();
            let mut transcript = Transcript::new(sim, replay.clone());
            if let Some(directory) = artifacts.filter(|_| sim.has_failed() || self.detail.is_replay)
            {
                let line = sim.write_artifacts(&directory, &replay);
                transcript.timeline += &format!("\n{line}\n");
                transcript.artifacts = Some(line);
            }
            let trace = sim.take_trace();
            let result = match sim.leave() {
                Some(failure) => Err(failure),
                None => Ok(value.expect("a run without a failure has finished its test")),
            };
            Execution { result, digest: Digest::default(), transcript, trace }
        };
        harness_sim::run_then(config, director, |report| Execution {
            digest: report.digest,
            ..report.result
        })
    }

    fn simulator_config(&self, seed: u64, replay: &str) -> Config {
        let config = Config::new(seed)
            .preemption(self.preemption)
            .simulate_libc(self.simulates_os)
            .separate_pods()
            .on_stall(stall_handler(seed, self.cpu_limit, replay.to_owned()));
        let config = self.start.into_iter().fold(config, Config::epoch);
        let spares = (0..self.max_hosts).map(|index| MachineSpec::new(spare_host(index)));
        self.machines().into_iter().chain(spares).fold(config, Config::machine)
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
                    let waits = sim.describe_waits();
                    sim.fail(format!("the test did not finish within {limit:?} of virtual time; if it needs longer, set `time_limit`{waits}"));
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

/// Fails the run if the test starts a blocking thread that is not simulated. The simulator only guards
/// hosts, because the test has to be able to run programs: insta calls cargo, for example.
async fn refuse_blocking(sim: Sim, test: impl Future<Output = Result>) -> Result {
    let (mut test, runtime) = (pin!(test), tokio::runtime::Handle::current().metrics());
    poll_fn(|context| {
        let polled = test.as_mut().poll(context);
        if runtime.num_blocking_threads() > 0 && !sim.state().config.simulates_os {
            let message = "the test used `spawn_blocking` or `tokio::fs`, but the seed cannot control threads; \
                           call the blocking function directly";
            sim.fail(message.to_owned());
        }
        polled
    })
    .await
}
