//! The metrics of apiservers that ran out of CPU.

use harness_explore::story::latency;
use harness_scenario::outcome::State;
use harness_scenario::{Calendar, describe_duration};

use super::{Table, text};

/// Renders one row per overload, or nothing if there was none.
pub(super) fn overloads(calendar: &Calendar, states: &[State]) -> String {
    let mut table = Table::new(&["apiserver", "from", "duration", "median wait", "longest wait"]);
    for state in states {
        let Some(wait) = state.cpu_wait else { continue };
        table.row(vec![
            state.subject.clone(),
            calendar.time_and_day(state.start),
            state.end.map_or("to the end".to_owned(), |end| describe_duration(end - state.start)),
            latency(wait.median),
            latency(wait.max),
        ]);
    }
    let mut page = String::new();
    if !table.is_empty() {
        text::heading(&mut page, "Overloaded apiservers: time spent waiting for CPU");
        page += &table.text();
    }
    page
}

#[test]
fn overload_has_a_row_only_if_its_wait_was_sampled() {
    use harness_scenario::outcome::StateKind::ApiserverOverloaded;

    let calendar = harness_scenario::find("quiet-etcd").expect("a built-in scenario").calendar;
    let mut states = [State::new(ApiserverOverloaded, "master-1", 10.0, Some(40.0))];
    states[0].set_cpu_wait(Vec::new());
    assert_eq!(overloads(&calendar, &states), "");
    states[0].set_cpu_wait(vec![0.25, 4.0, 0.1]);
    let page = overloads(&calendar, &states);
    let words = Vec::from_iter(page.split_whitespace()).join(" ");
    assert!(words.contains("master-1") && words.contains("30 s 250 ms 4 s"), "{page}");
}
