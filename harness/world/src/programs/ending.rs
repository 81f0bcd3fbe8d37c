//! Decides what the end of a program means: wrong use, the effect of a fault, or a finding.

use std::time::Duration;

use harness_checkers::Violation;
use harness_programs::{Crash, Ending, Line, Log};
use harness_scenario::ViolationDetail;
use harness_scenario::outcome::ProgramLog;
use harness_scenario::outcome::event_kind::PROCESS_CRASHED;
use harness_sim::{Fault, FaultReport};
use harness_vtime::Exit;

use super::{Programs, Reader, Role, Spec};
use crate::base::unit::{Program, program, stop_requested};

/// The name of the violation.
const CRASH: &str = "crash";
/// The same failure within this time belongs to one loop of restarts, which the timeline has once.
pub(super) const LOOP_PAUSE: Duration = Duration::from_secs(5);
/// The failures before the first act after which a program counts as unable to start.
pub(super) const FAILED_STARTS_MAX: u32 = 5;
/// The statuses with which programs give up in order. Go ends with 2 after a panic.
const GIVEN_UP: [Exit; 2] = [Exit::Status(1), Exit::Status(255)];

const ABORT: Exit = Exit::Signal(6);

/// The signals with which a command stops a program: `SIGHUP`, `SIGINT`, `SIGKILL` and `SIGTERM`. A shell or a JVM then
/// exits with 128 more than their number.
const STOP_SIGNALS: [i32; 4] = [1, 2, 9, 15];

/// An older line is ordinary output, which says nothing about a failure.
const LAST_LINE_AGE: Duration = Duration::from_millis(10);

/// Returns the error for a program that never starts, with its last lines.
pub(super) fn fails_at_every_start(label: &str, ending: &Ending) -> String {
    let lines = ending.log.excerpt().map(|line| format!("\n  {}", line.text));
    format!("{label} ends with {} at every start{}", ending.exit, String::from_iter(lines))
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
            let (programs, spec, mut on_line) = (programs.clone(), spec(), on_line.clone());
            async move {
                let stop = stop_requested(&mut stop_signal);
                let ended = programs.run(&env, &spec, stop, Reader::Lines(&mut on_line)).await;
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
        ended: &Ending,
    ) -> Result<(), String> {
        // `judge` does not see these endings, or tolerates them. A program can abort if its peers are not yet there.
        let is_early = self.is_before_first_act() && ended.exit != ABORT;
        if ended.is_asked || ended.exit == Exit::Status(0) || is_early {
            self.judge_crash(machine, spec, ended);
        }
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
    pub async fn check_started(&self, label: &str, ended: &Ending) {
        if ended.has_not_started() {
            let remedy = "put it on the PATH, or give it with --program NAME=PATH";
            self.fail(format!("{label} ends with {}; {remedy}", ended.describe())).await
        }
    }

    /// Identifies a failure that has just occurred by its exit and its message, without times, addresses and IDs.
    pub fn detail(&self, program: &str, ended: &Ending) -> ViolationDetail {
        let is_recent = |line: &&Line| self.0.world.wall().since(line.at) < LAST_LINE_AGE;
        let line = ended.log.cause().or(ended.log.lines().next_back().filter(is_recent));
        let text = line.map_or_default(Line::message);
        let words = text.split(|it: char| !it.is_alphanumeric());
        let words = words.filter(|it| !it.is_empty() && !it.contains(char::is_numeric));
        let identity = format!("{program}, {}: {}", ended.exit, Vec::from_iter(words).join(" "));
        ViolationDetail { at: self.now(), identity }
    }

    /// Records the first violation of a program with its output, and returns its index.
    pub fn record_violation(
        &self,
        (violation, detail): (Violation, ViolationDetail),
        label: &str,
        log: Option<&Log>,
    ) -> Option<usize> {
        let record = &mut self.0.state.lock().record;
        record.programs.logs.iter().all(|log| log.of != label).then(|| {
            let calendar = &self.0.request.scenario.calendar;
            let lines = log.into_iter().flat_map(Log::excerpt);
            let lines =
                lines.map(|line| (calendar.offset_of(line.at), line.text.clone())).collect();
            record.programs.logs.push(ProgramLog { of: label.to_owned(), lines });
            record.violations.push(violation);
            record.details.push(detail);
            record.violations.len() - 1
        })
    }

    /// Records the crash with which a program has ended, if it has, unless its disk explains that.
    pub fn judge_crash(&self, machine: &str, spec: &Spec, ended: &Ending) {
        if let Some(crash) = &ended.crash
            && !self.has_bad_disk(machine, ended.began)
        {
            self.record_crash(&spec.name, &spec.label(machine), crash);
        }
    }

    /// Judges the crash of a subprocess or a thread in a program that has run since `began`.
    pub(super) fn judge_worker(&self, machine: &str, spec: &Spec, began: Duration, crash: &Crash) {
        let mut machines = self.0.request.scenario.commands.machines.iter();
        let is_allowed = machines.any(|it| it.name == machine && it.allows_worker_crashes);
        // A command is a part of a fault, and one such as `pkill -SEGV -f worker` also hits its own shell.
        if is_allowed || spec.role == Role::Command || self.has_bad_disk(machine, began) {
            self.note(crash.cause.describe(&spec.label(machine)));
        } else {
            self.record_crash(&spec.name, &spec.label(machine), crash);
        }
    }

    /// `program` is the part of the `label` that its replicas share.
    pub(super) fn record_crash(&self, program: &str, label: &str, crash: &Crash) {
        let time = self.0.request.scenario.calendar.time(self.now());
        let text = format!("at {time}, {}", crash.cause.describe(label).replace('\n', " "));
        let violation = Violation { checker: CRASH.to_owned(), text, data_loss: false };
        let identity = crash.cause.identify(program);
        let detail = ViolationDetail { at: self.now(), identity };
        self.record_violation((violation, detail), label, Some(&crash.log));
    }

    /// Judges the failure of a supervised program.
    async fn judge(&self, machine: &str, spec: &Spec, ended: &Ending) {
        let (world, scenario) = (self.0.world, &self.0.request.scenario);
        let label = spec.label(machine);
        self.check_started(&label, ended).await;
        let mut known = self.0.state.lock().failures.remove(&label).unwrap_or_default();
        known.count += 1;
        let is_early = self.is_before_first_act();
        if is_early && known.count == FAILED_STARTS_MAX {
            self.fail(fails_at_every_start(&label, ended)).await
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
                let detail = self.detail(&spec.name, ended);
                if let Some(index) =
                    self.record_violation((crash, detail), &label, Some(&ended.log))
                {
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

    /// Returns whether a machine's disk is damaged, or has failed a call since `began`.
    fn has_bad_disk(&self, machine: &str, began: Duration) -> bool {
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
        self.has_damaged_disk(machine) || self.faults_since(began).iter().any(is_of_disk)
    }

    fn faults_since(&self, began: Duration) -> Vec<FaultReport> {
        let mut faults = self.0.world.faults();
        faults.retain(|fault| fault.until.is_none_or(|until| until >= began));
        faults
    }

    /// Returns whether a fault explains the failure of a program.
    fn is_excused(&self, machine: &str, spec: &Spec, ended: &Ending) -> bool {
        if self.has_bad_disk(machine, ended.began) {
            return true;
        }
        let is_stop = |it: &i32| [Exit::Signal(*it), Exit::Status(128 + it)].contains(&ended.exit);
        if STOP_SIGNALS.iter().any(is_stop) && self.was_commanded(machine, ended) {
            return true;
        }
        let (world, state) = (self.0.world, self.0.state.lock());
        // A member gives up if it cannot join, and the final checks show whether that lasts.
        let is_disturbed = spec.role == Role::Member
            || !self.faults_since(ended.began).is_empty()
            || state.disturbed_until > ended.began
            || state.commanded.values().any(|at| *at >= ended.began)
            || state.machines.keys().any(|name| !world.has_power(name));
        GIVEN_UP.contains(&ended.exit) && is_disturbed
    }
}
