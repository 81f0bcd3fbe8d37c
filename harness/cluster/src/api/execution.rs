//! Executes one run.

use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use harness_env::Lock;
use harness_sim::{Digest, MachineSpec, World, chance};
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

use super::builder::Builder;
use super::sim::KEPT_EVENTS;
use super::{artifacts, wiring};
use crate::faults::operations::operations;
use crate::faults::random::random_chaos;
use crate::faults::real_files::real_files;
use crate::hosts::clients;
use crate::hosts::launch::{check_settings, start_test_process};
use crate::hosts::units::units;
use crate::hosts::waits::{describe_dead_connections, describe_waits};
use crate::model::error::Result;
use crate::model::naming::{TEST_HOST, process_label, spare_addresses, spare_host};
use crate::model::outcome::{Failure, Reason, Run, Transcript};
use crate::model::steps::{Step, Steps};
use crate::model::wording::Phrase;
use crate::runner::settings::number_from_env;
use crate::runner::stall::stall_handler;
use crate::runner::terminal::{print_uncaptured, print_warnings};
use crate::search::injector::injector;
use crate::search::injector::scribe::scribe;
use crate::search::shared::trace::Execution;
#[cfg(feature = "kubernetes")]
use crate::servers::kubernetes::diagnosis;
#[cfg(feature = "programs")]
use crate::servers::programs::drives::programs;
use crate::state::directory::Directory;
use crate::state::observer::observer;
use crate::state::report::{Shown, fail, report};
use crate::state::timeline::{Length, timeline};
use crate::state::{self, config, secrets, server_warnings, world};
use harness_wire::hide;

/// The first election of etcd can take 100 s.
const START_TIMEOUT: Duration = Duration::from_mins(5);
const LOGS_BEFORE_A_FAULT: usize = 3;

/// Starts a test. Without its type, all tests share the code that runs them, which would be most of a test binary.
pub(super) type Test<'a, T> = &'a (dyn Fn() -> LocalBoxFuture<'a, Result<T>> + Sync);

impl Builder {
    /// Runs the test once. `replay` is the command that repeats this seed.
    pub(super) fn execute<T: Send>(
        &self,
        seed: u64,
        replay: String,
        test: Test<'_, T>,
    ) -> Result<Run<T>, Failure> {
        let pinned = self.config.schedule.as_ref();
        let mut builder = self.clone();
        builder.config.detail.is_replay =
            pinned.is_some() || number_from_env::<u64>("ANATOMY_SEED").is_some();
        let Execution { result, digest, transcript, trace } =
            chance::ignore(|| builder.execute_traced(seed, replay, test));
        if result.is_ok()
            && let Some(line) = &transcript.artifacts
        {
            print_uncaptured(line);
        }
        print_warnings(&transcript.warnings);
        let missing = pinned.and_then(|schedule| trace.missing_item(schedule, self.config.wording));
        match (result, missing.or(transcript.gap.clone())) {
            (Ok(value), None) => Ok(Run { seed, digest, value, transcript }),
            (Err(Reason { message, .. }), _) | (_, Some(message)) => {
                Err(Failure::new(seed, message, &transcript))
            }
        }
    }

    pub(super) fn execute_traced<T: Send>(
        &self,
        seed: u64,
        replay: String,
        test: Test<'_, T>,
    ) -> Execution<T> {
        let value = Lock::new(None);
        let keep = |returned| *value.lock() = Some(returned);
        let Execution { result, digest, transcript, trace } =
            self.simulate(seed, replay, &|| test().map_ok(&keep).boxed_local());
        let take = |()| value.lock().take().expect("a run without a failure has finished its test");
        Execution { result: result.map(take), digest, transcript, trace }
    }

    fn simulate(&self, seed: u64, replay: String, test: Test<'_, ()>) -> Execution<()> {
        // Destructors can use the files until the simulator has dropped all tasks.
        let directory = Arc::<Directory>::default();
        let artifacts = self
            .config
            .artifacts
            .clone()
            .or_else(artifacts::requested_directory)
            .filter(|_| self.config.detail.has_report);
        let director = async |world: World| {
            world.keep_logs(KEPT_EVENTS);
            let hosts = self.machines().iter().map(|machine| machine.name().to_owned()).collect();
            wiring::enter(world, &self.config, hosts, directory.clone());
            if artifacts.is_some() {
                world.capture_packets();
            }
            let test = async {
                test().await?;
                finish_test().await;
                Ok(())
            };
            LocalSet::new().run_until(self.supervise(test.boxed_local())).await;
            #[cfg(feature = "programs")]
            if self.config.detail.has_report && report().failure().is_some() {
                crate::servers::programs::deadlocks::report_deadlocks();
            }
            let mut transcript = transcribe(replay.clone());
            let failure = units().refused_call().map(Reason::from).or(report().failure());
            if let Some((steps, failure)) = transcript.steps.all.as_mut().zip(failure.as_ref()) {
                let text =
                    format!("failure: {}", failure.message.lines().next().unwrap_or_default());
                steps.push(Step { at: world.now(), host: TEST_HOST.to_owned(), text, checksum: 0 });
            }
            if let Some(directory) =
                artifacts.filter(|_| failure.is_some() || self.config.detail.is_replay)
            {
                let line = artifacts::write(&directory, &replay);
                transcript.timeline += &format!("\n{line}\n");
                transcript.artifacts = Some(line);
            }
            let mut trace = injector().map_or_default(|injector| injector.take_trace());
            trace.transcribed = scribe().map_or_default(|scribe| scribe.finish());
            trace.observed = transcript.observed.clone();
            trace.leak = harness_sim::posix::footprint::describe(|path| directory.owns(path));
            // The simulator has to outlive the state.
            state::leave();
            let result = failure.map_or(Ok(()), Err);
            Execution { result, digest: Digest::default(), transcript, trace }
        };
        harness_sim::run_then(self.simulator_config(seed, &replay), director, |mut report| {
            report.result.transcript.steps.digest = report.digest.to_string();
            Execution { digest: report.digest, ..report.result }
        })
    }

    /// Returns the machines that exist before the test adds any.
    fn machines(&self) -> Vec<MachineSpec> {
        let mut machines = vec![MachineSpec::new(TEST_HOST)];
        machines.extend(self.server_machines());
        machines
    }

    fn simulator_config(&self, seed: u64, replay: &str) -> harness_sim::Config {
        let own = &self.config;
        let config = harness_sim::Config::new(seed)
            .preemption(own.preemption())
            .simulate_libc(own.simulates_os)
            .epoch(own.start())
            .separate_pods()
            .on_stall(stall_handler(seed, own, replay.to_owned()));
        let spares = (0..own.max_hosts)
            .map(|index| MachineSpec::new(spare_host(index)).pod_ips(spare_addresses(index)));
        self.machines().into_iter().chain(spares).fold(config, harness_sim::Config::machine)
    }

    /// Starts the cluster and runs the test until it returns or something fails.
    async fn supervise(&self, test: impl Future<Output = Result>) {
        world().on_panic(|panic, location| {
            let name = process_label(&panic.machine, &panic.process);
            let message = format!("{name} panicked: {}", panic.message);
            fail(Reason { location: location.map(str::to_owned), ..message.into() });
        });
        world().on_busy_loop(|| {
            let message = "tasks ran a million times without virtual time passing; a loop probably retries or yields without sleeping";
            fail(message.to_owned());
        });
        let start = async {
            if config().levels.is_empty()
                && config().schedule.as_ref().is_some_and(|it| !it.levels.is_empty())
            {
                return Err("this schedule has levels, so pass it to its study's `replay`".into());
            }
            start_test_process(real_files()).await?;
            self.start_servers().await
        };
        let main = async {
            timeout(START_TIMEOUT, start).await.map_err(|_| "the cluster did not start")??;
            tokio::select! {
                biased;
                result = refuse_blocking(test) => result,
                () = time_limit(self.config.time_limit) => Ok(()),
            }
        };
        let report = report();
        let result = tokio::select! {
            biased;
            () = report.failed() => return,
            result = AssertUnwindSafe(main).catch_unwind() => result,
        };
        if let Ok(Err(error)) = &result {
            fail(error.returned_by("the test"));
        }
        // Panics are reported between polls.
        tokio::task::yield_now().await;
        if result.is_err() {
            fail("the test panicked".to_owned());
        }
    }
}

/// Fails the test when it has taken too long, while it still waits. A suite has limits of its own, which depend on the faults.
async fn time_limit(limit: Duration) {
    sleep(limit).await;
    #[cfg(feature = "programs")]
    while programs().is_suite_running.get() {
        sleep(limit).await;
    }
    fail_for_lack_of_time(limit);
}

async fn finish_test() {
    operations().finish().await;
    clients::finish().await;
    // Lets a host run that was added at the last moment.
    sleep(Duration::from_millis(1)).await;
    check_settings();
    #[cfg(feature = "programs")]
    crate::servers::programs::assertions::program_assertions().finish();
    #[cfg(feature = "kubernetes")]
    diagnosis::check_images();
}

fn fail_for_lack_of_time(limit: Duration) {
    let mut message = format!(
        "the test did not finish within {limit:?} of virtual time; if it needs longer, set `time_limit`"
    );
    #[cfg(feature = "programs")]
    message.push_str(&crate::servers::programs::host::describe_starts());
    message += &describe_waits();
    report().on_timeout();
    fail(message);
}

fn transcribe(replay: String) -> Transcript {
    #[cfg(feature = "kubernetes")]
    diagnosis::log_pod_problems();
    let lines = report().lines().into_iter().filter(|line| line.shown == Shown::Always);
    let snapshot = lines.map(|line| line.text + "\n").collect();

    let mut details = observer().input_lines();
    if config().detail.has_report {
        details += &server_warnings::describe(&world().server_warnings());
    }
    details += &timeline().render(Length::OneScreen);
    if report().failure().is_some()
        && let waits = describe_dead_connections()
        && !waits.is_empty()
    {
        details += &format!("\n{waits}");
    }
    let mut logs = world().recent_logs();
    // The message of its failure has a suite's lines.
    #[cfg(feature = "programs")]
    logs.retain(|event| !programs().gateways.borrow().contains_key(&event.machine));
    // Servers print banners as they start, which would fill the report.
    let first_fault = timeline().first_fault().unwrap_or_default();
    let routine = logs.iter().take_while(|event| event.at < first_fault && event.level == "INFO");
    logs.drain(..routine.count().saturating_sub(LOGS_BEFORE_A_FAULT));
    if !logs.is_empty() {
        details += &format!("\nlast log lines ({}):\n", config().wording.say(Phrase::MoreLogs));
        for same in logs.chunk_by(|a, b| (&a.machine, &a.message) == (&b.machine, &b.message)) {
            let count =
                if same.len() > 1 { format!(" ({} times)", same.len()) } else { String::new() };
            secrets().borrow_mut().learn_text(&same[0].message);
            details += &hide(&format!("{}{count}\n", same[0]));
        }
    }
    let secrets = secrets().borrow().clone();
    let host_of = |process| units().of(process).map_or(TEST_HOST.to_owned(), |it| it.host.clone());
    let steps = match config().detail.has_steps {
        true => Steps { secrets: secrets.clone(), ..timeline().steps(host_of) },
        false => Steps::default(),
    };
    Transcript {
        steps,
        snapshot,
        timeline: secrets.mask(&details),
        warnings: report().warnings().iter().map(|it| secrets.mask(it)).collect(),
        secrets,
        gap: report().gap(),
        has_chaos_effect: random_chaos().has_effect(),
        observed: observer().update(std::mem::take),
        artifacts: None,
        replay,
        prints_on_panic: false,
    }
}

/// Fails the run if the test starts a blocking thread that is not simulated. The simulator only guards
/// hosts, because the test has to be able to run programs: insta calls cargo, for example.
async fn refuse_blocking(test: impl Future<Output = Result>) -> Result {
    let (mut test, runtime) = (pin!(test), tokio::runtime::Handle::current().metrics());
    poll_fn(|context| {
        let polled = test.as_mut().poll(context);
        if runtime.num_blocking_threads() > 0 && !config().simulates_os {
            let message = "the test used `spawn_blocking` or `tokio::fs`, but the seed cannot control threads; \
                           call the blocking function directly";
            fail(message.to_owned());
        }
        polled
    })
    .await
}
