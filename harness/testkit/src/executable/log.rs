//! The lines that the programs of a run write.

use std::collections::VecDeque;
use std::time::Duration;

use crate::search::OutputLine;

/// The number of lines that a run keeps from its beginning, and from its end.
const FIRST_MAX: usize = 10_000;
const LAST_MAX: usize = 2_000;

/// Lines with their virtual time.
#[derive(Default)]
pub(crate) struct Log {
    first: Vec<OutputLine>,
    dropped: usize,
    last: VecDeque<OutputLine>,
}

impl Log {
    /// Adds a line, without the sequences that control a terminal.
    pub fn add(&mut self, at: Duration, program: &str, line: &str) {
        let text = anstream::adapter::strip_str(line).to_string();
        let text = text.replace(char::is_control, " ");
        let line = OutputLine::new(at, program, text.trim_end());
        if self.first.len() < FIRST_MAX {
            return self.first.push(line);
        }
        self.last.push_back(line);
        if self.last.len() > LAST_MAX {
            self.last.pop_front();
            self.dropped += 1;
        }
    }

    pub fn into_lines(mut self) -> Vec<OutputLine> {
        if self.dropped > 0
            && let Some(next) = self.last.front()
        {
            let text = format!("… {} more log lines", self.dropped);
            self.first.push(OutputLine { at: next.at, program: None, text });
        }
        self.first.extend(self.last);
        self.first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_log_keeps_both_ends_without_colours() {
        let mut log = Log::default();
        for number in 0..20_000 {
            log.add(Duration::from_secs(number), "p", &format!("\x1b[31mline\x1b[0m\t{number}"));
        }
        let lines = log.into_lines();
        let texts = [0, FIRST_MAX, lines.len() - 1].map(|index| lines[index].describe());
        assert_eq!(texts, ["p | line 0", "… 8000 more log lines", "p | line 19999"]);
    }
}
