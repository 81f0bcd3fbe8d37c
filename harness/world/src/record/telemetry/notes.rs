//! Samples of the states that the log reports only once a minute, or not at all.

use harness_scenario::outcome::StateKind;

use super::with;

/// Samples that are at most this many seconds apart belong to one period.
pub(crate) const SAMPLE_GAP: f64 = 10.0;

/// A period in which one process was in a state.
pub(crate) struct Note {
    pub kind: StateKind,
    pub subject: String,
    pub machine: String,
    pub process: String,
    pub detail: String,
    pub start: f64,
    pub end: f64,
    pub count: u64,
}

/// Records that a process is in a state now. A period keeps the detail of its first sample.
pub(crate) fn note(
    kind: StateKind,
    subject: &str,
    [machine, process]: [&str; 2],
    detail: impl ToString,
) {
    with(|record| {
        let at = record.now();
        let gap = match kind {
            // Each explains one exit.
            StateKind::OutOfMemory | StateKind::Crashing => 0.0,
            // It is sampled every second.
            StateKind::ApiserverOverloaded => 1.5,
            _ => SAMPLE_GAP,
        };
        let is_own = |it: &&mut Note| {
            (it.kind, &*it.subject, &*it.process, &*it.machine) == (kind, subject, process, machine)
        };
        if let Some(last) = record.notes.iter_mut().rfind(is_own).filter(|it| at - it.end <= gap) {
            (last.end, last.count) = (at, last.count + 1);
        } else {
            let [subject, machine, process] = [subject, machine, process].map(str::to_owned);
            let detail = detail.to_string();
            record.notes.push(Note {
                kind,
                subject,
                machine,
                process,
                detail,
                start: at,
                end: at,
                count: 1,
            });
        }
    });
}

/// Records how many seconds work on a master currently waits for a free core.
pub(crate) fn cpu_wait(master: &str, seconds: f64) {
    with(|record| {
        let at = record.now();
        record.cpu_waits.entry(master.to_owned()).or_default().push((at, seconds));
    });
}

/// Records the end of a journey's request to etcd. `member` is the machine that did not respond,
/// if the client stays connected to it. Such a period lasts until a request ends in another way.
pub(crate) fn silent_member(journey: &str, member: Option<String>, waited: f64) {
    with(|record| {
        let at = record.now();
        let kind = StateKind::DeadConnection;
        let is_open = |note: &&mut Note| {
            note.kind == kind && note.process == journey && note.end.is_infinite()
        };
        if let Some(open) = record.notes.iter_mut().rfind(is_open) {
            if member.as_ref() == Some(&open.subject) {
                return;
            }
            open.end = at;
        }
        record.notes.extend(member.map(|subject| Note {
            kind,
            subject,
            machine: harness_scenario::commands::CLIENTS.to_owned(),
            process: journey.to_owned(),
            detail: String::new(),
            start: at - waited,
            end: f64::INFINITY,
            count: 1,
        }));
    });
}
