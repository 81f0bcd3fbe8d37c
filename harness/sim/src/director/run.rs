//! Starts a run: a new thread with overridden entropy, a runtime with a paused clock, and a world.
//!
//! The thread is new because libraries cache values per thread: std its hash keys, hyper its date.

use std::collections::BTreeMap;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::{LazyLock, Once};
use std::time::Duration;

use tracing_subscriber::layer::SubscriberExt;

use super::world::World;
use crate::fabric::{capture, kernels};
use crate::io::driver::Driver;
use crate::io::udp;
use crate::logging::logs;
use crate::logging::recorder::Recorder;
use crate::model::fault::FaultReport;
use crate::model::record::{Digest, Event, StateChange, Step};
use crate::posix;
use crate::process::{foreign_task, instant, own_task, panics, tokio_check};
use crate::state::config::Config;
use crate::state::{self, State, io_events};
use crate::thread::{entropy, library_seeds, watchdog};

/// The longest run in virtual time. If no timer is due, time jumps here at once: a director that
/// waits for an event that never occurs gets a panic instead of a hang.
const HORIZON: Duration = Duration::from_hours(365 * 24);

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report<T> {
    /// The return value of the director.
    pub result: T,
    /// The digest of all packets and events.
    pub digest: Digest,
    /// The digest of each machine.
    pub machines: BTreeMap<String, Digest>,
    /// The machines with their availability zones, in the order of declaration.
    pub zones: Vec<(String, String)>,
    /// The events at INFO and above.
    pub events: Vec<Event>,
    /// Two bytes of the digest after each step. Empty without [`Config::keep_digest_trace`].
    pub digest_trace: Vec<u16>,
    /// The first step that differs from the run given to [`Config::compare_with`].
    pub diverged: Option<Step>,
    /// The number of steps (packets and events).
    pub steps: u64,
    /// The length of the run in virtual time.
    pub simulated: Duration,
    /// The faults and the number of their effects.
    pub faults: Vec<FaultReport>,
    /// The starts and ends of processes and power losses, in order of time.
    pub state_changes: Vec<StateChange>,
}

/// Runs a world on a new thread until its director returns.
///
/// ```no_run
/// use harness_sim::{Config, MachineSpec};
///
/// let config = Config::new(7).machine(MachineSpec::new("a")).machine(MachineSpec::new("b"));
/// let report = harness_sim::run(config, |world| async move {
///     let server = world.start("a", "server", |env| async move {
///         let listener = env.listen_port(80).await.map_err(|e| e.to_string())?;
///         listener.accept().await.map_err(|e| e.to_string())?;
///         Ok(())
///     });
///     server.exited().await;
/// });
/// println!("{}", report.digest);
/// ```
///
/// # Panics
/// If the director or a task of [`World::spawn`] panics, or if the entropy and the clocks of the thread cannot be
/// overridden.
pub fn run<T, F>(config: Config, director: impl FnOnce(World) -> F + Send + 'static) -> Report<T>
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    run_then(config, director, |report| report)
}

/// As [`run`], but passes the report to `then` on the thread of the run, and returns its result. After
/// [`fork`](crate::fork::fork), that is the only thread.
///
/// # Panics
/// As [`run`], or if `then` panics.
pub fn run_then<T, F, R>(
    config: Config,
    director: impl FnOnce(World) -> F + Send,
    then: impl FnOnce(Report<T>) -> R + Send,
) -> R
where
    F: Future<Output = T>,
    R: Send,
{
    prepare_process();
    run_on_new_thread(config, director, then)
}

fn prepare_process() {
    tokio_check::run_once();
    panics::install_hook();
    static SEED_LIBRARIES: Once = Once::new();
    SEED_LIBRARIES.call_once(|| {
        run_on_new_thread(
            Config::new(0),
            |_| async { library_seeds::replace_process_seeds() },
            drop,
        );
    });
}

fn run_on_new_thread<T, F: Future<Output = T>, R: Send>(
    config: Config,
    director: impl FnOnce(World) -> F + Send,
    then: impl FnOnce(Report<T>) -> R + Send,
) -> R {
    let mut returned = None;
    let run = |config| {
        let mut result = None;
        let ended =
            run_here(config, Box::pin(async { result = Some(director(World::new()).await) }));
        returned = Some(then(report(ended, result.expect("the director has returned"))));
    };
    on_watched_thread(config, Box::new(run));
    returned.expect("the thread has ended without a panic")
}

/// Not generic, so that each test does not compile the code for threads again.
fn on_watched_thread(config: Config, run: Box<dyn FnOnce(Config) + Send + '_>) {
    let (watchdog, watched) = config.on_stall.clone().map(watchdog::pair).unzip();
    let joined = std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            watchdog::install(watched);
            run(config);
        });
        watchdog.into_iter().for_each(watchdog::Watchdog::watch);
        thread.join()
    });
    if let Err(panic) = joined {
        resume_unwind(panic);
    }
}

/// Receives no events. While there is only one subscriber, `tracing` asks that of the current thread
/// whether a new event is wanted, and stores the answer for all threads. A thread without a subscriber
/// would then disable events of a run.
static SECOND_SUBSCRIBER: LazyLock<tracing::Dispatch> =
    LazyLock::new(|| tracing::Dispatch::new(tracing_subscriber::registry().with(Recorder)));

/// Not generic, so that each test does not compile a runtime of its own.
fn run_here(config: Config, director: Pin<Box<dyn Future<Output = ()> + '_>>) -> (State, Duration) {
    entropy::arm(config.seed, config.epoch.0);
    if let Err(why) = entropy::self_check() {
        panic!("this thread is not deterministic: {why}");
    }
    library_seeds::seed_thread(config.seed);
    LazyLock::force(&SECOND_SUBSCRIBER);
    let _recording =
        tracing::subscriber::set_default(tracing_subscriber::registry().with(Recorder));
    let mut builder = tokio::runtime::Builder::new_current_thread();
    if config.allows_tokio_spawn {
        foreign_task::install(&mut builder);
    } else {
        foreign_task::refuse(&mut builder);
        own_task::install(&mut builder);
    }
    if config.allows_signals {
        // `enable_io` exists only if a crate of the program has turned on a feature of tokio that needs it.
        builder.enable_all();
    }
    builder
        .enable_time()
        .start_paused(true)
        .rng_seed(tokio::runtime::RngSeed::from_bytes(&config.seed.to_le_bytes()));
    let runtime = if config.simulates_libc { posix::start(&mut builder) } else { builder.build() };
    let runtime = runtime.expect("the operating system has room for a runtime");
    let body = async {
        kernels::install(state::build(&config));
        let driver = own_task::spawn(Driver::new());
        tokio::select! {
            biased;
            () = director => {}
            () = tokio::time::sleep(HORIZON) => panic!(
                "deadlock: the director waits, but no timer is due"
            ),
        }
        driver.abort();
    };
    let body = own_task::supervise(body);
    let result = catch_unwind(AssertUnwindSafe(|| foreign_task::block_on(&runtime, body)));
    // Keep this order also after a panic of the director: the network must outlive the tasks,
    // because it contains their sockets.
    let ended = {
        // The length of the run comes from the clock of the runtime.
        let _entered = runtime.enter();
        let ended = state::tear_down();
        kernels::stop();
        instant::drop_calls();
        io_events::set_listener(None);
        udp::faults::set_listener(None);
        drop(capture::take());
        logs::drop_listeners();
        panics::drop_listeners();
        own_task::drop_queue();
        ended
    };
    // A refused thread can run forever.
    runtime.shutdown_background();
    posix::stop();
    watchdog::install(None);
    kernels::forget_net();
    entropy::disarm();
    match result {
        Ok(()) => ended,
        Err(panic) => {
            logs::print_recent();
            resume_unwind(panic)
        }
    }
}

/// Builds the report from the final state.
fn report<T>((state, simulated): (State, Duration), result: T) -> Report<T> {
    Report {
        result,
        simulated,
        digest: state.record.digest,
        machines: state.machines.iter().map(|m| (m.name.clone(), m.digest)).collect(),
        zones: state.machines.iter().map(|m| (m.name.clone(), m.zone.clone())).collect(),
        steps: state.record.steps,
        events: state.record.events,
        state_changes: state.record.state_changes,
        digest_trace: state.record.digest_trace.unwrap_or_default(),
        diverged: state.record.diverged,
        faults: state.faults.into_values().map(|active| active.report).collect(),
    }
}
