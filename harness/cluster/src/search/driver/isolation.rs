//! Moves a search into a clean process, from which each run can be forked.
//!
//! The test process has other tests' threads and statics. So it starts its own binary again, for this
//! one test. That *worker* runs the test's code up to the same `search` call, searches, and leaves the
//! outcome in a file. Earlier searches of the test return their known outcomes there.

use std::cell::{Cell, RefCell};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use harness_env::Lock;
use harness_sim::fork;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::finding::{Finding, Kind};
use super::pool::Pool;
use super::process::tail;
use super::progress::with_progress;
use super::replay::{Replay, pin_line};
use super::stages::{self, Job, Outcome, Task};
use super::study;
use super::trial::{Executor, Run, Status};
use crate::model::config::Detail;
use crate::model::schedule::Schedule;
use crate::runner::activity;
use crate::runner::settings::{jobs, test_name};
use crate::runner::terminal::{print_uncaptured, print_warnings};
use crate::search::shared::origin::Order;
use crate::state::directory::{Directory, PARENT};

/// Has the test process's ID and the directory with the files below, as `ID:PATH`.
const WORKER_VARIABLE: &str = "ANATOMY_SEARCH_WORKER";
const REQUEST: &str = "request.json";
/// Exists once the worker has reached the search.
const STARTED: &str = "started";
const RESPONSE: &str = "response.json";
const STATUS: &str = "status";
/// The worker appends to it, and the test process prints what is new.
const FINDINGS: &str = "findings";
const OUTPUT: &str = "worker.log";

/// The test's setup can block in the worker, for example on a file lock that the test process holds.
const SETUP_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

thread_local! {
    /// The outcomes of this test's searches so far. Each test has its own thread.
    static FINISHED: RefCell<Vec<Outcome>> = const { RefCell::new(Vec::new()) };
    static HAS_RESPONDED: Cell<bool> = const { Cell::new(false) };
}

#[derive(Serialize, Deserialize)]
struct Request {
    earlier: Vec<Outcome>,
    /// See [`Subject::identity`].
    identity: String,
}

/// The error says why runs cannot be forked.
type Response = Result<Outcome, String>;

pub(super) fn finished_searches() -> usize {
    FINISHED.with_borrow(Vec::len)
}

/// What this process does for a search.
enum Mode {
    /// It is the test process, and starts a worker for the test of this name.
    Parent { test: String },
    /// It is that worker, and forks the runs. It shares this directory with its parent.
    Worker { directory: PathBuf },
    /// It replays a pin on a thread, because a debugger would not follow the run into another process.
    Debugged,
    /// It uses threads, because there is no test to start again, for example in a doctest.
    Unnamed,
}

impl Mode {
    fn of(task: &Task) -> Self {
        match (test_name(), worker_directory()) {
            (None, _) => Mode::Unnamed,
            (Some(_), Some(directory)) => Mode::Worker { directory },
            (Some(_), None) if task.pinned.is_some() && is_traced() => Mode::Debugged,
            (Some(test), None) => Mode::Parent { test },
        }
    }
}

/// The user's test, as a search calls it.
pub(crate) struct Subject<'a> {
    pub run: &'a Run<'a>,
    /// Does once in the worker what each forked run would repeat.
    pub warm_up: &'a dyn Fn(),
    /// The call's source location and settings.
    pub identity: String,
    /// Whether the test's code before the search has read something [random](harness_sim::chance).
    pub depends_on_chance: bool,
    /// With it, a failure is printed before it is shrunk.
    pub replay: Option<&'a Replay>,
}

pub(super) fn search(task: &Task, subject: &Subject<'_>) -> Outcome {
    let response = match Mode::of(task) {
        Mode::Parent { test } => search_in_worker(&test, task, subject),
        Mode::Worker { directory } => {
            Ok(work(&directory, &subject.identity, || search_in_forks(&directory, task, subject)))
        }
        Mode::Debugged => Ok(search_on_threads(task, subject)),
        Mode::Unnamed => Err("it is not on the thread of a `#[test]`".to_owned()),
    };
    let outcome = response.unwrap_or_else(|reason| {
        let test = test_name().map_or_default(|name| format!(" in {name}"));
        let warning = format!("the search{test} uses threads, so its runs share statics: {reason}");
        print_warnings(&[warning]);
        search_on_threads(task, subject)
    });
    FINISHED.with_borrow_mut(|all| all.push(Outcome { output: String::new(), ..outcome.clone() }));
    outcome
}

fn search_in_worker(test: &str, task: &Task, subject: &Subject<'_>) -> Response {
    let response = ask_worker(test, subject.identity.clone())
        .map_err(|error| format!("the test binary cannot be started again: {error}"))?;
    if subject.depends_on_chance { confirm(response?, task, subject.run) } else { response }
}

fn search_in_forks(directory: &Path, task: &Task, subject: &Subject<'_>) -> Outcome {
    (subject.warm_up)();
    // Each status replaces the last one at once, so that the reader never sees an empty file.
    let draft = Lock::new(directory.join(STATUS).with_extension("new"));
    let show_status = &|Status { text, .. }| {
        let draft = draft.lock();
        _ = fs::write(&*draft, text).and_then(|()| fs::rename(&*draft, directory.join(STATUS)));
    };
    let show = |text: String| {
        let file = File::options().append(true).open(directory.join(FINDINGS));
        _ = file.and_then(|mut file| file.write_all(text.as_bytes()));
    };
    let pool = Some(Lock::new(Pool::new(directory, task.warm_starts, jobs())));
    let on_finding = &|finding: &Finding| announce(task, finding, show);
    let replay = subject.replay;
    let on_failure = &|run, schedule: &Schedule, message: &str| {
        show(first_words(replay, run, schedule, message))
    };
    let executor = Executor {
        run: subject.run,
        pool,
        show_status,
        on_failure,
        on_finding,
        memory: Lock::default(),
    };
    perform(task, &executor)
}

fn search_on_threads(task: &Task, subject: &Subject<'_>) -> Outcome {
    let (status, replay) = (Lock::new(String::new()), subject.replay);
    let executor = Executor {
        run: subject.run,
        on_failure: &|run, schedule, message| {
            first_words(replay, run, schedule, message).lines().for_each(print_uncaptured)
        },
        pool: None,
        show_status: &|new| *status.lock() = new.text,
        on_finding: &|finding| announce(task, finding, |text| print_uncaptured(text.trim_end())),
        memory: Lock::default(),
    };
    with_progress(&|| status.lock().clone(), || perform(task, &executor))
}

fn perform(task: &Task, executor: &Executor<'_>) -> Outcome {
    match &task.job {
        Job::Search | Job::Shrink => stages::search(task, executor),
        Job::Sweep(cells, seeds) => study::sweep(task, executor, cells, seeds),
        Job::CutSets(cells) => study::find_cut_sets(task, executor, cells),
    }
}

/// Returns the lines that a user gets while the search shrinks a failure.
fn first_words(replay: Option<&Replay>, run: usize, schedule: &Schedule, message: &str) -> String {
    let (name, message) =
        (test_name().unwrap_or("search".to_owned()), message.lines().next().unwrap_or_default());
    replay.map_or_default(|replay| {
        format!(
            "{name}: run {run} fails: {message}\n  shrinking it; until then: {}\n",
            replay.command(schedule)
        )
    })
}

/// Shows a finding of a search that goes on, and returns whether it does.
fn announce(task: &Task, finding: &Finding, show: impl Fn(String)) -> bool {
    if let (Job::Search, true, Kind::Found { run } | Kind::NotShrunk { run, .. }) =
        (&task.job, task.keeps_going, finding.kind)
    {
        let (name, pin) = (test_name().unwrap_or("search".to_owned()), pin_line(&finding.schedule));
        let message = finding.message.lines().next().unwrap_or_default();
        show(format!("{name}: found in run {run}: {message}\n  {pin}\n"));
    }
    task.keeps_going
}

/// Checks that the worker has searched the case of this process, by repeating its first run here.
fn confirm(mut outcome: Outcome, task: &Task, run: &Run<'_>) -> Response {
    let own = || run(&Order::new(task.first_schedule(), Detail::RESULT)).fingerprint();
    if outcome.fingerprint.is_none() || own() == outcome.fingerprint {
        return Ok(outcome);
    }
    // The first run has initialised lazy statics. If the next two still differ, threads would not work either.
    if own() == own() {
        return Err(
            "the code before it is random, and chose another case when it was started again"
                .to_owned(),
        );
    }
    outcome.warnings.push(
        "the search cannot confirm that it tested the case that it was given, because its runs depend on \
         statics. Make sure that the code before `search` does the same every time"
            .to_owned(),
    );
    Ok(outcome)
}

fn is_traced() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    status
        .lines()
        .filter_map(|line| line.strip_prefix("TracerPid:"))
        .any(|tracer| tracer.trim() != "0")
}

/// Programs that a worker starts inherit the variable, but have another parent.
fn worker_directory() -> Option<PathBuf> {
    let value = std::env::var(WORKER_VARIABLE).ok()?;
    value.strip_prefix(&format!("{}:", parent_id())).map(PathBuf::from)
}

#[expect(clippy::disallowed_methods, reason = "waits for a real process")]
fn ask_worker(test: &str, identity: String) -> io::Result<Response> {
    let temporary = Directory::default();
    let directory = temporary.create("")?;
    write(
        &directory.join(REQUEST),
        &Request { earlier: FINISHED.with_borrow(Vec::clone), identity },
    )?;
    let output = File::create(directory.join(OUTPUT))?;
    let findings = File::create_new(directory.join(FINDINGS))?;
    let mut worker = fork::kill_with_parent(&mut Command::new(std::env::current_exe()?))
        .args(["--exact", test, "--include-ignored", "--nocapture", "--test-threads=1"])
        .env(WORKER_VARIABLE, format!("{}:{}", std::process::id(), directory.display()))
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()?;
    let mut waited = Duration::ZERO;
    while !directory.join(STARTED).exists() && worker.try_wait()?.is_none() {
        std::thread::sleep(POLL_INTERVAL);
        waited += POLL_INTERVAL;
        if waited > SETUP_TIMEOUT {
            worker.kill()?;
        }
    }
    let read_status = || {
        fs::read_to_string(directory.join(STATUS)).unwrap_or_default() + &activity::read(&directory)
    };
    let status = with_progress(&read_status, || {
        loop {
            let status = worker.try_wait()?;
            io::read_to_string(&findings)?.lines().for_each(print_uncaptured);
            match status {
                Some(status) => return io::Result::Ok(status),
                None => std::thread::sleep(POLL_INTERVAL),
            }
        }
    })?;
    if !directory.join(STARTED).exists() {
        return Ok(Err("the test did not reach the search when it was started again".to_owned()));
    }
    match read(&directory.join(RESPONSE)) {
        Ok(response) => Ok(response),
        Err(error) => panic!(
            "the search's process failed ({status}, {error}):\n{}",
            tail(&directory.join(OUTPUT))?
        ),
    }
}

/// In the worker: returns the outcome of an earlier search, or executes the requested one and ends the test.
fn work(directory: &Path, identity: &str, search: impl FnOnce() -> Outcome) -> Outcome {
    if HAS_RESPONDED.get() {
        // The test has caught the unwinding below.
        fork::exit(0);
    }
    let request: Request =
        read(&directory.join(REQUEST)).expect("cannot read the search's request");
    if let Some(outcome) = request.earlier.get(finished_searches()) {
        return outcome.clone();
    }
    File::create(directory.join(STARTED)).expect("cannot write to the search's directory");
    let response: Response = if request.identity != identity {
        Err("the test reached a different search when it was started again".to_owned())
    } else if fork::Quiet::with_waiter().is_err() {
        Err("the test has started threads before it".to_owned())
    } else {
        *PARENT.lock() = Some(directory.to_owned());
        activity::keep_in(directory);
        // Each fork would print what is still in the buffer.
        _ = io::stdout().flush();
        Ok(search())
    };
    write(&directory.join(RESPONSE), &response).expect("cannot write the search's outcome");
    HAS_RESPONDED.set(true);
    // Unlike `exit`, this lets the test's setup remove its files and stop its programs.
    std::panic::resume_unwind(Box::new("the search has ended"))
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    fs::write(path, serde_json::to_vec(value)?)
}
