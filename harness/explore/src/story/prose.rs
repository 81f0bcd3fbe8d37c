//! Joins the lines of a story into sentences. It adds only times and connectives, so a step or a
//! state has the same words in every view.

use harness_scenario::Scenario;

use super::{Line, LineKind};
use crate::runs::RunSummary;
use crate::wording::{Sentence, sentence};

/// Lines that are told together, in the order of the passages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Passage {
    /// Linked steps and states, identified by their first line.
    Chain(usize),
    /// What responders saw.
    Reports,
    Ends,
    Unlinked,
    /// A result of experiments, identified by its line.
    Conclusion(usize),
}

/// Tells all lines but the violation.
pub(super) fn tell(scenario: &Scenario, run: &RunSummary, lines: &[Line]) -> Vec<Sentence> {
    let chains = chains(lines);
    let mut told = Vec::new();
    for (n, line) in lines.iter().enumerate() {
        let passage = match line.kind {
            LineKind::Violation => continue,
            LineKind::Step | LineKind::State => Passage::Chain(chains[n]),
            LineKind::Note if line.at.is_some() => Passage::Reports,
            LineKind::Note => Passage::Conclusion(n),
            LineKind::End => Passage::Ends,
            LineKind::InForce => Passage::Unlinked,
        };
        told.push((passage, line));
    }
    told.sort_by_key(|(passage, _)| *passage);
    let mut sentences = Vec::new();
    for passage in told.chunk_by(|one, next| one.0 == next.0) {
        let lead = match passage[0].0 {
            Passage::Unlinked => "no record links these steps to the failures: ",
            _ => "",
        };
        let mut clock = Clock::new(scenario, run);
        // A sentence has one mark, so an input never shares it with a result.
        for same in passage.chunk_by(|one, next| one.1.mark() == next.1.mark()) {
            let mut clauses = Vec::new();
            for (_, line) in same {
                clauses.push(clock.date(line));
            }
            let first = same[0].1;
            let text = format!("{lead}{}", clauses.join("; "));
            sentences.push(Sentence { is_input: first.is_input(), ..sentence(first.basis, text) });
        }
    }
    sentences
}

/// Returns for each line the first one that links join it to, in either direction.
fn chains(lines: &[Line]) -> Vec<usize> {
    let mut firsts = Vec::from_iter(0..lines.len());
    for (effect, line) in lines.iter().enumerate() {
        for &cause in line.causes.iter().filter(|cause| **cause < lines.len()) {
            let kept = firsts[cause].min(firsts[effect]);
            let joined = firsts[cause].max(firsts[effect]);
            for first in firsts.iter_mut().filter(|first| **first == joined) {
                *first = kept;
            }
        }
    }
    firsts
}

/// Dates the clauses of a passage.
struct Clock<'a> {
    scenario: &'a Scenario,
    /// The start of the first act.
    start: f64,
    /// The time and the day of the previous clause.
    time: String,
    day: String,
}

impl<'a> Clock<'a> {
    fn new(scenario: &'a Scenario, run: &RunSummary) -> Self {
        let start = run.acts.first().map_or(f64::MIN, |act| act.start);
        Clock { scenario, start, time: String::new(), day: scenario.calendar.day(0.0) }
    }

    /// Returns a line's text after its time, or after `then` if the previous clause has that time.
    fn date(&mut self, line: &Line) -> String {
        let Some(at) = line.at else { return line.text.clone() };
        let calendar = &self.scenario.calendar;
        let (time, day) = match at < self.start {
            true => ("in the warm-up".to_owned(), self.day.clone()),
            false => (format!("at {}", calendar.time_and_day(at)), calendar.day(at)),
        };
        let text = if time == self.time {
            format!("then {}", line.text)
        } else if day != self.day && day == calendar.day(0.0) {
            // After an event of another day, a time alone would be read as one of that day.
            format!("{time} on {day} {}", line.text)
        } else {
            format!("{time} {}", line.text)
        };
        self.time = time;
        self.day = day;
        text
    }
}

#[cfg(test)]
mod tests {
    use harness_scenario::Request;

    use super::super::summarize;
    use super::*;
    use crate::fixtures::steps::{outcome, scenario};
    use crate::wording::Basis;

    #[test]
    fn chains_are_told_apart_and_every_step_is_an_input() {
        let request = Request::new(scenario().into(), scenario().defaults(), 0);
        let run = summarize(&scenario(), &outcome(&request, |_| 100).expect("an outcome"));
        let line = |kind, text: &str, basis, step, causes: &[usize]| Line {
            step,
            causes: causes.to_vec(),
            ..Line::new(kind, Some(0.0), 0, text.to_owned(), basis)
        };
        let lines = [
            line(LineKind::Step, "a", Basis::Observed, Some(0), &[]),
            line(LineKind::Step, "b", Basis::Tested, Some(1), &[]),
            line(LineKind::InForce, "c", Basis::Untested, Some(2), &[]),
            line(LineKind::State, "d", Basis::Observed, None, &[0]),
            line(LineKind::State, "e", Basis::Tested, None, &[1]),
            line(LineKind::State, "f", Basis::Observed, None, &[3]),
            line(LineKind::End, "g", Basis::Observed, Some(3), &[]),
            line(LineKind::End, "h", Basis::Observed, None, &[6]),
        ];
        let time = scenario().calendar.time(0.0);
        let told = tell(&scenario(), &run, &lines).into_iter();
        let told = told.map(|it| format!("{}: {}", it.mark(), it.text.replace(&time, "T")));
        let expected = [
            "input: At T a.",
            "observed: Then d; then f.",
            "tested input: At T b.",
            "tested: Then e.",
            "input: At T g.",
            "observed: Then h.",
            "input: No record links these steps to the failures: at T c.",
        ];
        assert_eq!(Vec::from_iter(told), expected);
    }
}
