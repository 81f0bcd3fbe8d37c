//! The parts of a message that depend on its reader, who has written either a Rust test or a command line.

#![cfg_attr(not(feature = "images"), allow(unreachable_pub, reason = "only the command needs it"))]

use super::kinds::Chaos;

/// The name of a setting, or a piece of advice. [`Library`] shows the form of each.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(feature = "programs"), expect(dead_code, reason = "some concern only programs"))]
pub enum Phrase {
    /// The setting for the number of runs.
    Budget,
    /// The setting that narrows the faults.
    OnlyAt,
    /// The setting that ends a search early.
    RealTimeLimit,
    /// The setting for the CPU time without a wait.
    CpuLimit,
    /// The setting for requests that are safe to repeat.
    Repeat,
    /// The setting for a check of the end state.
    Check,
    /// The setting for a suite that handles errors itself.
    Plain,
    /// The setting for the time of a suite.
    Timeout,
    /// The setting for the time of a recovery.
    RecoveryTime,
    /// The setting for a command that fills a database.
    Prepare,
    /// Introduces the failure of a baseline.
    WithoutFaults,
    /// What to do if no fault has had an effect.
    ChooseFaults,
    /// Why a pinned fault is not allowed.
    NotAllowed,
    /// What to do with a pin whose fault does not occur.
    ReplacePin,
    /// How to get more than the last log lines.
    MoreLogs,
}

/// The words of a front end.
pub trait Wording: std::fmt::Debug + Sync {
    /// Returns its text for a phrase.
    fn say(&self, phrase: Phrase) -> &'static str;
    /// Returns its name for a kind of fault.
    fn name(&self, kind: Chaos) -> &'static str;
}

/// The words for the author of a Rust test.
#[derive(Debug)]
pub(crate) struct Library;

impl Wording for Library {
    fn say(&self, phrase: Phrase) -> &'static str {
        match phrase {
            Phrase::Budget => "`budget` or ANATOMY_SCHEDULES",
            Phrase::OnlyAt => "`only_at`",
            Phrase::RealTimeLimit => "`real_time_limit`",
            Phrase::CpuLimit => "`cpu_limit`",
            Phrase::Repeat => "`Suite::repeat`",
            Phrase::Check => "`Suite::check`",
            Phrase::Plain => "`Suite::plain`",
            Phrase::Timeout => "`Suite::timeout`",
            Phrase::RecoveryTime => "`Suite::recovery_time`",
            Phrase::Prepare => "`Postgres::prepare`",
            Phrase::WithoutFaults => "the baseline fails without any injected fault: ",
            Phrase::ChooseFaults => {
                "Call `sim.chaos(target, kinds)` before the target does its work"
            }
            Phrase::NotAllowed => "no `chaos` call allows the fault there",
            Phrase::ReplacePin => "search again without the schedule",
            Phrase::MoreLogs => "set RUST_LOG for more",
        }
    }

    fn name(&self, kind: Chaos) -> &'static str {
        kind.variant_name()
    }
}
