//! Decides what the end of a program means: wrong use, the effect of a fault, or a finding.

use std::time::Duration;

use harness_checkers::Violation;
use harness_scenario::ViolationDetail;
use harness_scenario::outcome::ProgramLog;
use harness_scenario::outcome::event_kind::PROCESS_CRASHED;
use harness_sim::{Fault, FaultReport};
use harness_vtime::Exit;

use super::{Ended, Programs, Role, Spec};
use crate::base::unit::{Program, program, stop_requested};

/// The name of the violation.
const CRASH: &str = "crash";
/// The lines of a program that an outcome shows, and those of them before the message of a crash.
pub(super) const LINES_SHOWN: usize = 16;
const LINES_BEFORE: usize = 4;
const MESSAGE_MAX: usize = 200;
/// The same failure within this time belongs to one loop of restarts, which the timeline has once.
pub(super) const LOOP_PAUSE: Duration = Duration::from_secs(5);
/// The beginnings of the message with which a runtime ends a program. A traceback follows.
const LAST_WORDS: [&str; 4] = ["panic: ", "fatal error: ", "Exception in thread ", "=== REDIS BUG"];
/// Other words of such a message. They count only at the end, because a program can also go on after them.
const CAUSES: [&str; 8] = [
    "panicked at",
    "assertion",
    "got signal",
    "fatal",
    "segmentation fault",
    "terminate called",
    "sanitizer:",
    "stack smashing",
];
/// The failures before the first act after which a program counts as unable to start.
pub(super) const FAILED_STARTS_MAX: u32 = 5;
/// The statuses with which `sh` ends if it cannot execute or find a program.
const NOT_STARTED: [Exit; 2] = [Exit::Status(126), Exit::Status(127)];
/// The statuses with which programs give up in order. Go ends with 2 after a panic.
const GIVEN_UP: [Exit; 2] = [Exit::Status(1), Exit::Status(255)];

/// The signals with which a command stops a program: `SIGHUP`, `SIGINT`, `SIGKILL` and `SIGTERM`. A shell or a JVM then
/// exits with 128 more than their number.
const STOP_SIGNALS: [i32; 4] = [1, 2, 9, 15];

impl Ended {
    /// Returns its exit, with its last line if it has one.
    pub fn describe(&self) -> String {
        self.error_line()
            .map_or_else(|| self.exit.to_string(), |line| format!("{}: {line}", self.exit))
    }

    /// Returns the output line that best explains the exit.
    pub fn error_line(&self) -> Option<String> {
        let line = self.last_words().map(|at| &self.lines[at]).or(self.lines.back());
        line.map(|(_, line)| message(line))
    }

    /// Returns its first line, in which a short command names what went wrong, or else its exit.
    pub fn describe_briefly(&self) -> String {
        self.lines.front().map_or_else(|| self.exit.to_string(), |(_, line)| message(line))
    }

    /// Identifies a failure at `now` by its exit and its message, without the times, addresses and IDs in that.
    pub fn detail(&self, program: &str, now: f64) -> ViolationDetail {
        // An older line is ordinary output, which says nothing about the failure.
        let last = self.lines.back().filter(|(at, _)| now - at < 0.01);
        let line = self.last_words().map(|at| &self.lines[at]).or(last);
        let text = line.map_or_default(|(_, line)| message(line));
        let words = text.split(|it: char| !it.is_alphanumeric());
        let words = words.filter(|it| !it.is_empty() && !it.contains(char::is_numeric));
        let identity = format!("{program}, {}: {}", self.exit, Vec::from_iter(words).join(" "));
        ViolationDetail { at: now, identity }
    }

    fn last_words(&self) -> Option<usize> {
        let end = self.lines.back()?.0;
        let is_cause = |(at, line): &(f64, String)| {
            end - at < 1.0 && CAUSES.iter().any(|it| line.to_lowercase().contains(it))
        };
        let is_start = |(_, line): &(f64, String)| LAST_WORDS.iter().any(|it| line.starts_with(it));
        // A few last lines have their cause at the end, as the traceback of Python does.
        let is_long = |at: &usize| self.lines.len() - at > LINES_SHOWN;
        self.lines
            .iter()
            .position(is_start)
            .or_else(|| self.lines.iter().position(is_cause).filter(is_long))
    }

    fn excerpt(&self) -> Vec<(f64, String)> {
        let last = self.lines.len().saturating_sub(LINES_SHOWN);
        let first = self.last_words().map_or(last, |at| at.saturating_sub(LINES_BEFORE).min(last));
        self.lines.iter().skip(first).take(LINES_SHOWN).cloned().collect()
    }
}

/// Returns the error for a program that never starts, with its last lines.
pub(super) fn fails_at_every_start(
    label: &str,
    exit: Exit,
    lines: impl Iterator<Item = String>,
) -> String {
    lines.fold(format!("{label} ends with {exit} at every start"), |text, it| text + "\n  " + &it)
}

/// Returns the message of a line, which can be a record in JSON.
pub(super) fn message(line: &str) -> String {
    let record = serde_json::from_str(line).unwrap_or(serde_json::Value::Null);
    let parts =
        Vec::from_iter(["msg", "message", "error"].iter().filter_map(|key| record[key].as_str()));
    let text = if parts.is_empty() { line.trim().to_owned() } else { parts.join(": ") };
    text.chars().take(MESSAGE_MAX).collect()
}

/// The failures of a supervised program.
#[derive(Default)]
pub(super) struct Failures {
    count: u32,
    /// The time and the text of the last one since the first act.
    last: Option<(Duration, String)>,
    /// The text of the first one that no fault explains, and the index of its violation.
    crash: Option<(String, usize)>,
}

impl Programs {
    /// Returns the program of a unit. One that ends with success stays so until it is killed, unless a command
    /// can have stopped it.
    pub fn supervised(
        &self,
        spec: impl Fn() -> Spec + Send + Sync + 'static,
        on_line: impl Fn(&str) + Clone + Send + Sync + 'static,
    ) -> Program {
        let programs = self.clone();
        program(move |env, mut stop_signal| {
            let (programs, spec, on_line) = (programs.clone(), spec(), on_line.clone());
            async move {
                let on_line = |line: &str| {
                    on_line(line);
                    Ok(())
                };
                let ended =
                    programs.run(&env, &spec, stop_requested(&mut stop_signal), on_line).await;
                let machine = &env.identity().machine;
                programs.conclude(machine, &spec, &ended).await?;
                if programs.stays_stopped(machine, &spec, &ended) {
                    stop_requested(&mut stop_signal).await;
                }
                Ok(())
            }
        })
    }

    /// Returns the result of a unit whose program has ended.
    pub(super) async fn conclude(
        &self,
        machine: &str,
        spec: &Spec,
        ended: &Ended,
    ) -> Result<(), String> {
        if ended.is_asked {
            return Ok(());
        }
        self.note_exit(machine, spec, ended);
        if ended.exit == Exit::Status(0) {
            self.log_exit(machine, spec, ended);
            return Ok(());
        }
        self.judge(machine, spec, ended).await;
        Err(ended.describe())
    }

    /// Ends the run if a command has not found its program.
    pub async fn check_started(&self, label: &str, ended: &Ended) {
        if NOT_STARTED.contains(&ended.exit) {
            let remedy = "put it on the PATH, or give it with --program NAME=PATH";
            self.fail(format!("{label} ends with {}; {remedy}", ended.describe())).await
        }
    }

    /// Records the first violation of a program with its output, and returns its index.
    pub fn record_violation(
        &self,
        (violation, detail): (Violation, ViolationDetail),
        label: &str,
        ended: Option<&Ended>,
    ) -> Option<usize> {
        let record = &mut self.0.state.lock().record;
        record.programs.logs.iter().all(|log| log.of != label).then(|| {
            let lines = ended.map_or_default(Ended::excerpt);
            record.programs.logs.push(ProgramLog { of: label.to_owned(), lines });
            record.violations.push(violation);
            record.details.push(detail);
            record.violations.len() - 1
        })
    }

    /// Judges the failure of a supervised program.
    async fn judge(&self, machine: &str, spec: &Spec, ended: &Ended) {
        let (world, scenario) = (self.0.world, &self.0.request.scenario);
        let label = spec.label(machine);
        self.check_started(&label, ended).await;
        let mut known = self.0.state.lock().failures.remove(&label).unwrap_or_default();
        known.count += 1;
        let is_early = self.is_before_first_act();
        if is_early && known.count == FAILED_STARTS_MAX {
            let lines = ended.excerpt().into_iter().map(|(_, line)| line);
            self.fail(fails_at_every_start(&label, ended.exit, lines)).await
        } else if is_early {
            self.log_exit(machine, spec, ended);
        } else {
            let (process, text) = (&spec.name, format!("{label} ends with {}", ended.describe()));
            let last = known.last.replace((world.now(), text.clone()));
            if last.is_none_or(|(at, before)| before != text || at + LOOP_PAUSE < world.now()) {
                tracing::info!(
                    kind = PROCESS_CRASHED,
                    on = machine,
                    process,
                    server = label,
                    meta.summary = format!("{label} ends with {}", ended.exit),
                    meta.detail = ended.error_line(),
                    "{text}"
                );
            }
            if !self.is_excused(machine, spec, ended) {
                let time = scenario.calendar.time(scenario.calendar.offset_of(world.wall()));
                let (checker, text) = (CRASH.to_owned(), format!("at {time}, {text}"));
                let crash = Violation { checker, text: text.clone(), data_loss: false };
                let detail = ended.detail(&spec.name, self.now());
                if let Some(index) = self.record_violation((crash, detail), &label, Some(ended)) {
                    known.crash = Some((text, index));
                }
                if let (Some((first, index)), count @ 2..) = (&known.crash, known.count) {
                    self.0.state.lock().record.violations[*index].text =
                        format!("{first}; in all, it fails {count} times until {time}");
                }
            }
        }
        self.0.state.lock().failures.insert(label, known);
    }

    /// Records that a process is killed, or is paused for `time` from now on, or that a power loss ends.
    pub fn note_disturbance(&self, time: Duration) {
        let until = &mut self.0.state.lock().disturbed_until;
        *until = (self.0.world.now() + time).max(*until);
    }

    pub(super) fn has_damaged_disk(&self, machine: &str) -> bool {
        self.0.state.lock().machines.get(machine).is_some_and(|it| it.is_replaced || it.damages > 0)
    }

    /// Returns whether a fault explains the failure of a program.
    fn is_excused(&self, machine: &str, spec: &Spec, ended: &Ended) -> bool {
        if self.has_damaged_disk(machine) {
            return true;
        }
        let is_stop = |it: &i32| [Exit::Signal(*it), Exit::Status(128 + it)].contains(&ended.exit);
        if STOP_SIGNALS.iter().any(is_stop) && self.was_commanded(machine, ended) {
            return true;
        }
        let (world, state) = (self.0.world, self.0.state.lock());
        let mut faults = world.faults();
        faults.retain(|it| it.until.is_none_or(|until| until >= ended.began));
        let of_disks = [
            Fault::FullDisk { machine: machine.to_owned() },
            Fault::FailingDisk { machine: machine.to_owned() },
        ];
        let is_of_disk = |report: &FaultReport| {
            report.effects > 0
                && of_disks
                    .iter()
                    .any(|it| it.kind() == report.kind && it.targets() == report.targets)
        };
        // A member gives up if it cannot join, and the final checks show whether that lasts.
        let is_disturbed = spec.role == Role::Member
            || !faults.is_empty()
            || state.disturbed_until > ended.began
            || state.commanded.values().any(|at| *at >= ended.began)
            || state.machines.keys().any(|name| !world.has_power(name));
        faults.iter().any(is_of_disk) || (GIVEN_UP.contains(&ended.exit) && is_disturbed)
    }
}

#[test]
fn long_backtrace_is_shown_from_its_cause() {
    let ended = |cause: &str, frames: usize| {
        let mut lines = vec![(1.0, "FATAL: no such role".to_owned()), (9.0, cause.to_owned())];
        lines.extend((0..frames).map(|n| (9.0, format!("frame {n}"))));
        Ended { exit: Exit::Status(3), is_asked: false, began: Duration::ZERO, lines: lines.into() }
    };
    for cause in
        ["mysqld got signal 6", "thread 'a' panicked at a.rs:1", "InnoDB: Assertion failure"]
    {
        let long = ended(cause, 50);
        assert!(long.describe().ends_with(cause) && long.excerpt()[1].1 == cause);
        assert!(ended(cause, 3).describe().ends_with("frame 2"));
    }
}
