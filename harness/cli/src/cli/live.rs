//! The view of a run while it executes: the latest entries of its timeline, simulated time, speed
//! and the time left.
//!
//! It is drawn on standard error and disappears when the run ends. The run only updates the shared
//! [`State`]; a timer of the progress bar draws it. If standard error is not a terminal, a line a
//! minute replaces the view.

use std::collections::VecDeque;
use std::fmt::Write;
use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use harness_env::Lock;
use indicatif::{ProgressBar, ProgressState, ProgressStyle};

use super::analysis::Clock;
use super::output::{self, LINE_INTERVAL};
use super::run_cost::{ExpectedTimes, RunCost};
use harness_report::terminal::{Paint, WIDTH, duration, speedup};
use harness_scenario::{Calendar, Progress, Request, escape};

/// A run that takes longer, in seconds, is announced with its cost.
const LONG_RUN: f64 = 60.0;
/// Maximum number of visible entries of the timeline.
const ENTRIES_MAX: usize = 12;

/// The content of the view.
struct State {
    name: String,
    calendar: Calendar,
    /// `None` with real programs, whose start-up and recovery cost far more than their steady state.
    times: Option<ExpectedTimes>,
    entries: VecDeque<String>,
    simulated: Duration,
    at: f64,
}

/// A view that is drawn until it is dropped.
pub struct LiveView {
    bar: ProgressBar,
    /// Ends the thread that prints lines instead.
    _stop: Option<Sender<()>>,
}

impl LiveView {
    /// Shows the progress of `request`, which must not have started.
    pub fn start(request: &mut Request) -> Self {
        let cost = RunCost::of(request);
        if cost.is_known && cost.seconds > LONG_RUN {
            output::print_message(&format!("note: this run takes {}\n", cost.describe()));
        }
        let state = Arc::new(Lock::new(State::new(request)));
        let shared = Arc::clone(&state);
        request.on_progress = Some(Arc::new(move |progress| shared.lock().update(&progress)));
        if !std::io::stderr().is_terminal() {
            let (stop, stopped) = channel();
            #[expect(
                clippy::disallowed_methods,
                reason = "the thread of the run has another clock"
            )]
            std::thread::spawn(move || print_lines(&state, &stopped));
            return LiveView { bar: ProgressBar::hidden(), _stop: Some(stop) };
        }
        let draw = move |bar: &ProgressState, out: &mut dyn Write| {
            let _ = state.lock().draw(bar.elapsed().as_secs_f64(), out);
        };
        let bar = ProgressBar::new_spinner();
        let style = ProgressStyle::with_template("{run}").expect("a template with one key");
        bar.set_style(style.with_key("run", draw));
        bar.enable_steady_tick(Duration::from_millis(200));
        LiveView { bar, _stop: None }
    }
}

impl Drop for LiveView {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Prints the progress once a minute until the view is dropped.
fn print_lines(state: &Lock<State>, stopped: &Receiver<()>) {
    let (clock, interval) = (Clock::start(), Duration::from_secs_f64(LINE_INTERVAL));
    while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
        let line = state.lock().describe(clock.seconds());
        output::print_message(&format!("{line}\n"));
    }
}

impl State {
    fn new(request: &Request) -> Self {
        State {
            name: escape::terminal(&request.scenario.name),
            calendar: request.scenario.calendar,
            times: (!super::request::runs_real_programs(request))
                .then(|| ExpectedTimes::of(request)),
            entries: VecDeque::new(),
            simulated: Duration::ZERO,
            at: 0.0,
        }
    }

    fn update(&mut self, progress: &Progress<'_>) {
        (self.simulated, self.at) = (progress.simulated, progress.at);
        if let Some(entry) = progress.entry {
            let text = if entry.text.is_empty() { &entry.kind } else { &entry.text };
            let (date, time) = (self.calendar.date(entry.at), self.calendar.time(entry.at));
            let line = format!("{date} {time}  {}: {text}", entry.actor);
            self.entries.truncate(ENTRIES_MAX - 1);
            self.entries.push_front(shorten(&escape::terminal(&line)));
        }
    }

    /// Draws the view after so many seconds.
    fn draw(&self, elapsed: f64, out: &mut dyn Write) -> std::fmt::Result {
        for line in self.entries.iter().rev() {
            writeln!(out, "{line}")?;
        }
        write!(out, "{}", self.describe(elapsed))
    }

    /// Describes the progress in one line.
    fn describe(&self, elapsed: f64) -> String {
        let (bold, dim) = (Paint::HEAD, Paint::DIM);
        let name = format!("{bold}{}{bold:#}", self.name);
        if self.simulated.is_zero() {
            return format!("{name} {dim}starting{dim:#}");
        }
        let speed = self.simulated.as_secs_f64() / elapsed.max(0.001);
        let (date, time) = (self.calendar.date(self.at), self.calendar.time(self.at));
        let times = self.times.as_ref().filter(|it| it.has_begun(self.at));
        let left = times.map(|it| it.after(self.at) / speed).filter(|left| *left >= 1.0);
        let left = left.map_or_default(|it| format!(" · about {} left", duration(it)));
        let speed = speedup(speed);
        format!("{name} {date} {time} {dim}· {speed} real time{left}{dim:#}")
    }
}

/// Shortens an entry to one line, so that the view keeps its height.
fn shorten(line: &str) -> String {
    if line.chars().count() <= WIDTH {
        return line.to_owned();
    }
    line.chars().take(WIDTH - 1).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use harness_scenario::outcome::{TimelineEntry, fixtures};

    #[test]
    fn live_view_shows_the_latest_entries_then_time_and_speed() {
        let mut state = State::new(&fixtures::request());
        for second in 0..20u32 {
            let (at, actor) = (f64::from(second), "etcd on etcd-1".to_owned());
            let entry =
                TimelineEntry { at, actor, text: "ready ".repeat(30), ..TimelineEntry::default() };
            let simulated = Duration::from_secs(100 + u64::from(second));
            state.update(&Progress { simulated, at, entry: Some(&entry) });
        }
        let mut page = String::new();
        state.draw(7.0, &mut page).expect("a string");
        let page = anstream::adapter::strip_str(&page).to_string();
        let lines: Vec<&str> = page.lines().collect();
        assert_eq!(lines.len(), ENTRIES_MAX + 1);
        assert!(lines[0].starts_with("Fri 27 Oct 2017 14:10:08  etcd on etcd-1: ready"), "{page}");
        assert!(lines.iter().all(|line| line.chars().count() <= WIDTH), "{page}");
        // From 14:10:19 to the end of the last act at 15:35.
        let expected =
            "monzo-2017 Fri 27 Oct 2017 14:10:19 · 17× real time · about 4 min 59 s left";
        assert_eq!(lines[12], expected);
        // Neither the start-up nor the final checks have an estimate.
        for at in [-1e8, 1e5] {
            state.at = at;
            assert!(!state.describe(7.0).contains("left"));
        }
    }
}
