//! Starts a run: a new thread with overridden entropy, a runtime with a paused clock, and a world.
//!
//! The thread is new because libraries cache values per thread: std its hash keys, hyper its date.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Once};
use std::time::Duration;

use harness_env::WallTime;
use tracing_subscriber::layer::SubscriberExt;

use crate::entropy;
use crate::events::Recorder;
use crate::fault::FaultReport;
use crate::machine::MachineSpec;
use crate::network_driver::Driver;
use crate::record::{Digest, Event, StateChange, Step};
use crate::state::State;
use crate::world::World;
use crate::{foreign_task, net, process_task, state};

/// The longest run in virtual time. If no timer is due, time jumps here at once: a director that
/// waits for an event that never occurs gets a panic instead of a hang.
const HORIZON: Duration = Duration::from_secs(365 * 24 * 3600);

/// The configuration of a run.
#[derive(Clone)]
pub struct Config {
    pub(crate) seed: u64,
    pub(crate) machines: Vec<MachineSpec>,
    pub(crate) epoch: WallTime,
    pub(crate) preemption: f64,
    pub(crate) multiplexed: Vec<SocketAddr>,
    pub(crate) digest_trace: bool,
    pub(crate) compare_with: Option<Arc<[u16]>>,
    pub(crate) on_event: Option<EventSink>,
    pub(crate) on_progress: Option<ProgressSink>,
}

/// Receives each event of a run when it happens, on the thread of the run.
pub type EventSink = Arc<dyn Fn(&Event) + Send + Sync>;

/// Receives the virtual time and the wall clock of a run, on the thread of the run.
pub type ProgressSink = Arc<dyn Fn(Duration, WallTime) + Send + Sync>;

impl Config {
    /// Creates a world without machines that begins at 2017-01-01T00:00:00Z.
    pub fn new(seed: u64) -> Self {
        Config {
            seed,
            machines: Vec::new(),
            epoch: WallTime::from_unix(1_483_228_800),
            preemption: 0.0,
            multiplexed: Vec::new(),
            digest_trace: false,
            compare_with: None,
            on_event: None,
            on_progress: None,
        }
    }

    /// Adds a machine.
    #[must_use]
    pub fn machine(mut self, spec: MachineSpec) -> Self {
        self.machines.push(spec);
        self
    }

    /// Sets the wall-clock time at the start.
    #[must_use]
    pub fn epoch(mut self, epoch: WallTime) -> Self {
        self.epoch = epoch;
        self
    }

    /// Sets the probability that a [`harness_env::Preemption::point`] sleeps.
    #[must_use]
    pub fn preemption(mut self, probability: f64) -> Self {
        self.preemption = probability;
        self
    }

    /// Declares that the connections of a client to `server` stand for a single HTTP/2 connection. A
    /// client that still has one of those that [`World::drop_connections`] has lost cannot open
    /// another until TCP would have given up.
    #[must_use]
    pub fn multiplexed(mut self, server: SocketAddr) -> Self {
        self.multiplexed.push(server);
        self
    }

    /// Keeps the digest trace, to compare another run with it.
    #[must_use]
    pub fn keep_digest_trace(mut self) -> Self {
        self.digest_trace = true;
        self
    }

    /// Passes each event to `sink` when it happens. The sink must not emit `tracing` events: they
    /// would belong to the run.
    #[must_use]
    pub fn on_event(mut self, sink: EventSink) -> Self {
        self.on_event = Some(sink);
        self
    }

    /// Passes the time to `sink` after every few thousand steps. The sink must not use the world.
    #[must_use]
    pub fn on_progress(mut self, sink: ProgressSink) -> Self {
        self.on_progress = Some(sink);
        self
    }

    /// Compares the run with the digest trace of another run, for [`Report::diverged`].
    #[must_use]
    pub fn compare_with(mut self, digest_trace: Arc<[u16]>) -> Self {
        self.compare_with = Some(digest_trace);
        self
    }
}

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
/// If the director panics, or if the entropy and the clocks of the thread cannot be overridden.
#[expect(clippy::disallowed_methods, reason = "a run has a thread of its own")]
pub fn run<T, F>(config: Config, director: impl FnOnce(World) -> F + Send + 'static) -> Report<T>
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    install_panic_hook();
    let run = move || {
        let mut result = None;
        let ended =
            run_here(config, Box::pin(async { result = Some(director(World::new()).await) }));
        state::report(ended, result.expect("the director has returned"))
    };
    match std::thread::spawn(run).join() {
        Ok(report) => report,
        Err(panic) => resume_unwind(panic),
    }
}

/// Calls `one` for the numbers `0..count` on `jobs` threads, and `done` with each result, in any
/// order. `one` usually calls [`run`].
pub fn run_many<T: Send>(
    jobs: usize,
    count: usize,
    one: impl Fn(usize) -> T + Sync,
    mut done: impl FnMut(usize, T),
) {
    let next = AtomicUsize::new(0);
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        for _ in 0..jobs.clamp(1, count.max(1)) {
            let sender = sender.clone();
            let (next, one) = (&next, &one);
            scope.spawn(move || {
                loop {
                    let n = next.fetch_add(1, Ordering::Relaxed);
                    if n >= count || sender.send((n, one(n))).is_err() {
                        break;
                    }
                }
            });
        }
        drop(sender);
        for (n, result) in receiver {
            done(n, result);
        }
    });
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
    LazyLock::force(&SECOND_SUBSCRIBER);
    let _recording =
        tracing::subscriber::set_default(tracing_subscriber::registry().with(Recorder));
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = foreign_task::install(&mut builder)
        .enable_time()
        .start_paused(true)
        .on_thread_unpark(process_task::time_may_have_passed)
        .rng_seed(tokio::runtime::RngSeed::from_bytes(&config.seed.to_le_bytes()))
        .build()
        .expect("a runtime without I/O always builds");
    let body = async {
        state::build(&config);
        #[expect(clippy::disallowed_methods, reason = "the driver belongs to no process")]
        let driver = tokio::spawn(Driver::new());
        tokio::select! {
            biased;
            () = director => {}
            () = tokio::time::sleep(HORIZON) => panic!(
                "deadlock: the director waits, but no timer is due"
            ),
        }
        driver.abort();
    };
    let result = catch_unwind(AssertUnwindSafe(|| foreign_task::block_on(&runtime, body)));
    // Keep this order also after a panic of the director: the network must outlive the tasks,
    // because it contains their sockets.
    let ended = state::tear_down();
    // A refused thread can run forever.
    runtime.shutdown_background();
    net::forget_net();
    entropy::disarm();
    match result {
        Ok(()) => ended,
        Err(panic) => resume_unwind(panic),
    }
}

/// Records a panic in a process for [`crate::Exit::Crashed`] instead of printing it.
fn install_panic_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let default = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if entropy::is_armed() && process_task::current().is_some() {
                process_task::record_panic(info);
            } else {
                default(info);
            }
        }));
    });
}
