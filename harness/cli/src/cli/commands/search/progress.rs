//! Shows how far a search has come, and ends it at a signal.

use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anatomy::sim::command::{INTERRUPTED, Status};
use harness_env::Lock;
use harness_report::terminal::duration;
use harness_scenario::escape;
use harness_sim::fork;
use indicatif::{ProgressBar, ProgressStyle};

use crate::cli::analysis::Clock;
use crate::cli::signals::Received;
use crate::cli::{output, signals};

const TICK: Duration = Duration::from_millis(250);
/// The least and the most seconds between two lines, if standard error is no terminal.
const INTERVALS: [f64; 2] = [10.0, 300.0];
/// The first runs include the starts of the stack, so they say little about the rest.
const SLOW_RUNS: usize = 15;

pub struct Progress {
    status: Status,
    /// The number of runs at the end, and the most seconds.
    limits: (usize, Option<f64>),
    /// The number of runs and the time from which the rate counts.
    steady: Option<(usize, f64)>,
    next_line: f64,
    bar: ProgressBar,
    pub clock: Clock,
    pub signal: Option<Received>,
}

impl Progress {
    /// Starts a thread that draws it. `activity` returns the end of its line.
    pub fn watch(
        runs: usize,
        max_time: Option<Duration>,
        activity: impl Fn() -> String + Send + 'static,
    ) -> std::io::Result<Arc<Lock<Self>>> {
        let style = ProgressStyle::with_template("{wide_msg}").expect("it is valid");
        let progress = Arc::new(Lock::new(Progress {
            status: Status::default(),
            limits: (runs, max_time.map(|time| time.as_secs_f64())),
            steady: None,
            next_line: INTERVALS[0],
            bar: ProgressBar::new(1).with_style(style),
            clock: Clock::start(),
            signal: None,
        }));
        let shared = progress.clone();
        signals::watch(async move |mut signals| {
            loop {
                let signal = tokio::time::timeout(TICK, signals.next()).await.ok();
                let (_awake, mut progress) = (fork::AWAKE.lock(), shared.lock());
                match signal {
                    None => progress.draw(&activity()),
                    Some(signal) if INTERRUPTED.swap(true, Ordering::Relaxed) => signal.exit(),
                    signal => progress.signal = signal,
                }
            }
        })?;
        Ok(progress)
    }

    pub fn set(&mut self, status: Status) {
        if status.runs >= SLOW_RUNS {
            self.steady.get_or_insert((status.runs, self.clock.seconds()));
        }
        self.status = status;
    }

    pub fn say(&mut self, text: &str) {
        self.set(Status { runs: 0, text: text.to_owned() });
    }

    /// Removes the line from the terminal until the status changes.
    pub fn clear(&mut self) {
        self.status.text.clear();
        self.bar.finish_and_clear();
        self.bar.reset();
    }

    fn draw(&mut self, activity: &str) {
        if self.status.text.is_empty() {
            return;
        }
        let (now, (runs, max_time)) = (self.clock.seconds(), self.limits);
        let done = self.status.runs;
        let by_rate = self.steady.filter(|(first, _)| done > *first);
        let by_rate = by_rate.map(|(first, since)| {
            (now - since) / (done - first) as f64 * runs.saturating_sub(done) as f64
        });
        let left = by_rate
            .into_iter()
            .chain(max_time.map(|limit| (limit - now).max(0.0)))
            .reduce(f64::min);
        let left = left.map_or_default(|left| format!(", about {} left", duration(left)));
        let ending =
            if self.signal.is_some() { "; ending (Ctrl-C again quits at once)" } else { "" };
        let line = escape::terminal(&format!(
            "{}{left}{ending}: {}{activity}",
            duration(now),
            self.status.text
        ));
        if std::io::stderr().is_terminal() {
            self.bar.set_message(line);
        } else if now >= self.next_line {
            self.next_line = now + (now / 4.0).clamp(INTERVALS[0], INTERVALS[1]);
            output::print_message(&format!("{line}\n"));
        }
    }
}
