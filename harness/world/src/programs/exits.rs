//! Follows the starts and exits of supervised programs, to name those that are down at the end of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use harness_programs::Ending;
use harness_scenario::outcome::DownServer;
use harness_scenario::outcome::event_kind::PROGRAM_EXITED;
use harness_vtime::Exit;

use super::ending::LOOP_PAUSE;
use super::{Programs, Role, Spec};

#[derive(Default)]
pub(super) struct Exits {
    /// Each server's last exit, by its label.
    last: BTreeMap<String, LastExit>,
    /// The programs that succeeded before the first act. They are setup scripts, also when a fault repeats them.
    scripts: BTreeSet<String>,
}

struct LastExit {
    at: Duration,
    stays_stopped: bool,
    /// Whether it closely followed the previous exit.
    is_loop: bool,
    has_restarted: bool,
    report: DownServer,
}

impl LastExit {
    fn is_recent(&self, now: Duration) -> bool {
        now <= self.at + LOOP_PAUSE
    }

    fn is_down(&self, now: Duration) -> bool {
        match self.has_restarted {
            true => self.is_loop && self.is_recent(now),
            // If a due restart never came, the scenario has stopped the server, as it does with a removed member.
            false => self.stays_stopped || self.is_recent(now),
        }
    }
}

impl Exits {
    pub fn note_start(&mut self, label: &str) {
        if let Some(exit) = self.last.get_mut(label) {
            exit.has_restarted = true;
            exit.report.silent = false;
        }
    }

    pub fn into_down(self, now: Duration) -> Vec<DownServer> {
        self.last.into_values().filter(|it| it.is_down(now)).map(|it| it.report).collect()
    }
}

impl Programs {
    /// Returns whether a program is not restarted: it has succeeded, and no command can have stopped it.
    pub(super) fn stays_stopped(&self, machine: &str, spec: &Spec, ended: &Ending) -> bool {
        spec.role == Role::Server
            && ended.exit == Exit::Status(0)
            && !ended.is_asked
            && !self.was_commanded(machine, ended)
    }

    pub(super) fn is_before_first_act(&self) -> bool {
        self.0.request.scenario.acts.first().is_some_and(|act| self.0.world.wall() < act.starts)
    }

    /// Records an exit that the supervisor did not ask for.
    pub(super) fn note_exit(&self, machine: &str, spec: &Spec, ended: &Ending) {
        let server = spec.label(machine);
        let stays_stopped = self.stays_stopped(machine, spec, ended);
        let time = self.0.request.scenario.calendar.time(self.now());
        let report = DownServer {
            text: format!(
                "{server} is down at the end; at {time} it ended with {}",
                ended.describe()
            ),
            server: server.clone(),
            exit: self.detail(&spec.name, ended),
            silent: stays_stopped && !self.has_damaged_disk(machine),
        };
        let at = self.0.world.now();
        let is_setup = stays_stopped && self.is_before_first_act();
        let Exits { last: exits, scripts } = &mut self.0.state.lock().exits;
        if is_setup {
            scripts.insert(server.clone());
        }
        if ended.exit == Exit::Status(0) && scripts.contains(&server) {
            exits.remove(&server);
            return;
        }
        let is_loop = exits.get(&server).is_some_and(|it| it.is_recent(at));
        exits.insert(server, LastExit { at, stays_stopped, is_loop, has_restarted: false, report });
    }

    /// Puts an exit that is not a crash on the timeline.
    pub(super) fn log_exit(&self, machine: &str, spec: &Spec, ended: &Ending) {
        let server = spec.label(machine);
        let stays_stopped = self.stays_stopped(machine, spec, ended);
        let sequel = if stays_stopped { " and stays stopped" } else { "" };
        let summary = format!("{server} ends with {}{sequel}", ended.exit);
        let line = ended.error_line().map_or_default(|it| format!(": {it}"));
        tracing::info!(
            kind = PROGRAM_EXITED,
            on = machine,
            server,
            stays_stopped,
            meta.summary = summary,
            meta.detail = ended.error_line(),
            "{summary}{line}"
        );
    }
}
