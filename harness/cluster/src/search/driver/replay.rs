//! The command that repeats one run of a search.

use harness_env::shell::quote;

use super::isolation;
use crate::model::schedule::Schedule;
use crate::runner::settings::{number_from_env, test_command};

/// Writes and reads the command that repeats one run of a search.
pub(crate) struct Replay {
    test: String,
    /// 1 for a test's first search.
    number: usize,
}

impl Replay {
    pub fn new() -> Self {
        Replay { test: test_command(), number: isolation::finished_searches() + 1 }
    }

    pub fn command(&self, schedule: &Schedule) -> String {
        let search = if self.number > 1 {
            format!("ANATOMY_SEARCH={} ", self.number)
        } else {
            String::new()
        };
        format!("{search}ANATOMY_SCHEDULE={} {}", quote(&schedule.one_line()), self.test)
    }

    #[track_caller]
    pub fn requested(&self) -> Option<Schedule> {
        let is_selected = number_from_env("ANATOMY_SEARCH").unwrap_or(1) == self.number;
        from_variable().filter(|_| is_selected)
    }
}

pub(crate) fn pin_line(schedule: &Schedule) -> String {
    format!("pin with: .schedule({:?})", schedule.one_line())
}

/// Returns the schedule for a single run, unless the user has meant it for a certain search.
#[track_caller]
pub(crate) fn requested_schedule() -> Option<Schedule> {
    from_variable().filter(|_| number_from_env::<usize>("ANATOMY_SEARCH").is_none())
}

#[track_caller]
fn from_variable() -> Option<Schedule> {
    let text = std::env::var_os("ANATOMY_SCHEDULE").filter(|text| !text.is_empty())?;
    Some(parse(&text.to_string_lossy()))
}

#[track_caller]
pub(crate) fn parse(text: &str) -> Schedule {
    match text.parse() {
        Ok(schedule) => schedule,
        Err(error) => panic!("{error}"),
    }
}
