//! Compatibility aliases: the `harness-*` crates under the paths and names of the first release.

/// The aliases that `cli` re-exports.
pub(crate) mod in_cli {
    /// The name of `value_parsers` in the first release.
    pub use crate::cli::value_parsers as seeds;
}

/// Scenario files: `harness-scenario`.
pub mod scenario {
    pub use harness_scenario::*;
    pub use harness_scenario::{
        EntryPoint as Entry, FaultDuration as Lasts, RareEvent as Lottery,
        RecordedPhase as RealPhase, ResolvedTarget as Who, RolloutMode as Manner,
        StepTrigger as Decision, SystemKind as World,
    };

    /// The names of versions, switches and numbers.
    pub mod vocabulary {
        pub use harness_scenario::known_names::may_be_unused as may_be_idle;
        pub use harness_scenario::known_names::*;
    }
}

/// The outcome of a run.
pub mod outcome {
    pub use harness_scenario::outcome::*;
    pub use harness_scenario::outcome::{
        RunRecord as Record, TimelineEntry as Entry, digest_trace as trail,
    };
}

/// The simulated cluster: `harness-world`.
pub mod world {
    pub use harness_world::*;
    pub use harness_world::{
        check_capacity as fits, director as play, etcd_only as store, external_systems as outside,
        step_runner as due, stop_condition as goal, timeline as story,
    };

    pub use crate::run;

    /// The reason why a system cannot be built.
    pub type Error = String;
}

/// The checkers of histories: `harness-checkers`.
pub mod oracle {
    pub use harness_checkers::durability as acknowledged;
    pub use harness_checkers::*;
}

/// Pages for a terminal.
pub mod narrate {
    pub use harness_report::terminal::*;
    pub use harness_report::terminal::{
        causal_chain as chain, comparison as league, cut_sets as lattice, fuzz_results as hunted,
        render_run as tell, render_verdict as conclude,
    };
}

/// The HTML report.
pub mod report {
    pub use harness_report::incident_report::Analyses as Findings;
    pub use harness_report::incident_report::*;

    /// The stored results of analyses.
    pub mod findings {
        pub use harness_report::incident_report::analysis_files::{
            Analyses as Findings, AnalysisDirs as Folders, AnalysisFileError as FindingsError,
        };
    }
}

/// Files for other tools.
pub mod export {
    pub use harness_report::export::Run as Played;
    pub use harness_report::export::*;
}

/// Runs with many seeds.
pub mod sweep {
    pub use harness_analysis::stats::{Interval, wilson};
    pub use harness_explore::sweep::*;
    pub use harness_explore::sweep::{ExistingLines as Kept, RunKey as Key, SweepLine as Line};

    /// Threads for runs.
    pub mod pool {
        pub use harness_env::run_parallel as each;
        pub use harness_explore::sweep::pool::execute as play;
        pub use harness_explore::sweep::pool::*;
    }
}

/// The analyses: `harness-analysis` and `harness-explore`.
pub mod explore {
    pub use harness_analysis::{cover, cutsets as cuts, fixes, shrink, stats};
    pub use harness_explore::{
        counterfactual, fuzz as hunt, response as humans, runs, scenario_cutsets as lattice,
    };
}
