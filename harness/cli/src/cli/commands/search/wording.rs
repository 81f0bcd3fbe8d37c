//! What the messages of a search call the options of the command.

use anatomy::sim::Chaos;
use anatomy::sim::command::{Phrase, Wording};

#[derive(Debug)]
pub struct CommandLine;

impl Wording for CommandLine {
    fn say(&self, phrase: Phrase) -> &'static str {
        match phrase {
            Phrase::Budget => "--schedules",
            Phrase::OnlyAt => "--only-at",
            Phrase::RealTimeLimit => "--max-time",
            Phrase::CpuLimit => "--busy-limit",
            Phrase::Repeat => "--repeat",
            Phrase::Check => "--check",
            Phrase::Plain => "--plain",
            Phrase::Timeout => "--timeout",
            Phrase::RecoveryTime => "--recovery-time",
            Phrase::Prepare => "--prepare",
            Phrase::WithoutFaults => "without any fault, ",
            Phrase::ChooseFaults => "Choose other --faults",
            Phrase::NotAllowed => "the service is spared",
            Phrase::ReplacePin => "move it to a moment that still occurs, or remove it",
            Phrase::MoreLogs => "--artifacts saves all",
        }
    }

    fn name(&self, kind: Chaos) -> &'static str {
        kind.option_name()
    }
}
