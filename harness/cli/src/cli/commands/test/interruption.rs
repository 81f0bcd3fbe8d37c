//! Watches a test from a thread of its own. It reports what has run if a signal ends the test, and prints a line now
//! and then, since a single run can take minutes.

use std::sync::Arc;
use std::time::Duration;

use anatomy::Findings;
use harness_env::Lock;
use harness_sim::fork;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::analysis::Clock;
use crate::cli::output;

/// The time without a line after which the watcher prints one.
const SILENCE: Duration = Duration::from_secs(30);

/// How far a test has come.
#[derive(Default)]
pub struct Progress {
    /// What the test would report if it ended now.
    pub findings: Findings,
    /// What it does, if no bar shows that.
    pub activity: Option<String>,
    /// Whether it has printed a line since the watcher's last look.
    pub has_printed: bool,
    /// Whether it has written its results.
    pub has_ended: bool,
}

/// Starts the watcher. After a signal it passes the findings and the signal's name to `report`, and ends the process.
/// The runs that are under way do not count, because Ctrl-C may have reached their programs too.
pub fn watch(
    report: impl FnOnce(Findings, &str) + Send + 'static,
) -> std::io::Result<Arc<Lock<Progress>>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listen = |kind| runtime.block_on(async { signal(kind) });
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    let (mut interrupt, mut terminate) = (listen(kinds[0])?, listen(kinds[1])?);
    // A handler would undo `nohup`.
    let mut hangup = if is_ignored(kinds[2]) { None } else { Some(listen(kinds[2])?) };
    let (progress, clock) = (Arc::<Lock<Progress>>::default(), Clock::start());
    let shared = progress.clone();
    let wait = async move {
        let (kind, name) = loop {
            tokio::select! {
                _ = interrupt.recv() => break (kinds[0], "SIGINT"),
                _ = terminate.recv() => break (kinds[1], "SIGTERM"),
                Some(()) = async { hangup.as_mut()?.recv().await } => break (kinds[2], "SIGHUP"),
                () = tokio::time::sleep(SILENCE) => {}
            }
            let (_awake, mut progress) = (fork::AWAKE.lock(), shared.lock());
            let is_silent = !std::mem::take(&mut progress.has_printed) && !progress.has_ended;
            if let Some(activity) = progress.activity.as_ref().filter(|_| is_silent) {
                let time = harness_report::terminal::duration(clock.seconds());
                output::print_message(&format!("{activity}, after {time}\n"));
            }
        };
        // The lock keeps the test from writing its results too.
        let (_awake, mut progress) = (fork::AWAKE.lock(), shared.lock());
        if !progress.has_ended {
            report(std::mem::take(&mut progress.findings), name);
            std::process::exit(128 + kind.as_raw_value());
        }
    };
    std::thread::Builder::new()
        .name(fork::BYSTANDER.into())
        .spawn(move || runtime.block_on(wait))?;
    Ok(progress)
}

/// Returns whether this process ignores a signal. If that is unknown, the signal is best left alone too.
fn is_ignored(kind: SignalKind) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|it| u64::from_str_radix(it.trim(), 16).ok());
    mask.is_none_or(|mask| mask & (1 << (kind.as_raw_value() - 1)) != 0)
}
