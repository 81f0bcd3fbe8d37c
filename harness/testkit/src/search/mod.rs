//! Searches for fault schedules that break an operator.
//!
//! Baseline runs give the end state that every other run has to reach, and the moments at which a fault can be
//! injected. Each later run injects one fault at one moment, the most promising first, and after that random pairs.
//!
//! Each directory imports only from those below it in this list, so a run cannot depend on the search around it.
//!
//! * `driver`: the builder, the baseline, and the execution of all schedules
//! * `report`: failures, their causes, accepted findings and coverage
//! * `planning`: the choice and order of schedules
//! * `run`: the gateway and the injector, inside one simulated run
//! * `record`: faults, schedules, and the history and result of a run

mod driver;
mod planning;
mod record;
mod report;
pub(crate) mod run;

pub(crate) use driver::builder::test;
pub use driver::builder::{OperatorTest, Outcome};
pub use driver::confirmation::{Confirmation, ConfirmationResult};
pub use driver::plan::Plan;
pub(crate) use driver::plan::{DETERMINISM, EFFECTS};
pub use driver::rounds::{Rounds, Task, Tried};
pub(crate) use planning::order::steps;
pub use record::change_coverage::{ChangeCoverage, FieldResult};
pub(crate) use record::history::{ApiRequest, Effect, Entry, History, Kind, Request, Sender};
pub(crate) use record::injection::{Fault, Injection, Moment, Schedule, one_word};
pub(crate) use record::output::{OutputLine, ProgramCrash, ProgramExit};
pub(crate) use record::result::RunResult;
pub use record::service_gaps::ServiceGap;
pub(crate) use record::service_gaps::ServiceGaps;
pub use record::violation::Remedy;
pub(crate) use record::violation::{Basis, Damage, HOST, Violation};
pub use report::accepted_file::Accepted;
pub use report::accepted_store::{accept_for_search, accepted_for_search};
pub use report::coverage::{Coverage, Passed, Summary};
pub(crate) use report::failure::FailedRun;
pub use report::failure::Failure;
pub use report::findings::Findings;
pub(crate) use report::log_line::{Level, LogLine};
pub(crate) use run::any_http::Http;
pub(crate) use run::injector::{DOWNTIME, GATEWAY, Injector, SECOND_CONTROL_PLANE};
pub(crate) use run::protocol::{Body, Described, Exchange, Message, Protocol, full};
pub(crate) use run::replicas::{Launcher, Replicas, Signal};
pub(crate) use run::settings::{QUIET_TIME, Settings};
pub(crate) use run::user::run_to_end;
