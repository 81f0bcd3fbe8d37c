//! Relates the faults of a run to the steps that injected them.

use harness_scenario::outcome::meta;
use harness_sim::{Event, FaultReport};

/// Returns the event with which a step announced a fault. The staff and random plans log each fault
/// in the task that starts it.
pub fn step<'e>(fault: &FaultReport, events: &'e [Event]) -> Option<&'e Event> {
    announcement(fault, events).map(|n| &events[n])
}

fn announcement(fault: &FaultReport, events: &[Event]) -> Option<usize> {
    let n = events.binary_search_by_key(&fault.cause?, |event| event.id).ok()?;
    (events[n].kind.starts_with("step.") || events[n].kind == "chaos").then_some(n)
}

/// Returns the fault's ID in the outcome.
pub(crate) fn id(fault: &FaultReport) -> String {
    format!("f{}", fault.id.0)
}

/// Adds each fault's ID to the event that announced it.
pub(crate) fn add_ids(events: &mut [Event], faults: &[FaultReport]) {
    for fault in faults {
        let Some(n) = announcement(fault, events) else { continue };
        let ids = events[n].fields.entry(meta::FAULTS.to_owned()).or_default();
        if !ids.is_empty() {
            ids.push(' ');
        }
        ids.push_str(&id(fault));
    }
}

/// Whether a step injected faults of which none had an effect.
pub fn is_inert(step: &Event, faults: &[FaultReport]) -> bool {
    let mut own = faults.iter().filter(|fault| fault.cause == Some(step.id)).peekable();
    own.peek().is_some() && own.all(|fault| fault.effects == 0)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use harness_scenario::outcome::FaultRecord;
    use harness_sim::{Fault, FaultId, Side};

    use super::*;

    fn event(id: u64, kind: &str) -> Event {
        Event {
            id,
            parent: None,
            at: Duration::ZERO,
            wall: 0,
            machine: String::new(),
            process: String::new(),
            level: "INFO",
            kind: kind.to_owned(),
            message: String::new(),
            fields: Default::default(),
            process_id: None,
        }
    }

    fn fault(effects: u64, cause: Option<u64>) -> FaultReport {
        FaultReport {
            id: FaultId(0),
            kind: "partition".to_owned(),
            from: Duration::ZERO,
            until: None,
            wall: (0, None),
            targets: Vec::new(),
            effects,
            cause,
        }
    }

    #[test]
    fn fault_belongs_to_the_last_event_of_its_task_if_that_is_a_step() {
        let events = [event(3, "etcd.ready"), event(5, "step.cut"), event(9, "chaos")];
        let step_of = |cause| step(&fault(0, cause), &events).map(|event| event.id);
        let found = [None, Some(3), Some(4), Some(5), Some(9)].map(step_of);
        assert_eq!(found, [None, None, None, Some(5), Some(9)]);
    }

    #[test]
    fn step_is_inert_if_it_injected_faults_and_none_had_an_effect() {
        let faults = [fault(0, Some(5)), fault(0, Some(6)), fault(1, Some(6))];
        let is_inert = |id| is_inert(&event(id, "step.cut"), &faults);
        assert_eq!([5, 6, 7].map(is_inert), [true, false, false]);
    }

    #[test]
    fn announcement_lists_the_ids_of_its_faults() {
        let mut events = [event(3, "etcd.ready"), event(5, "step.cut")];
        let faults = [(0, 3), (1, 5), (2, 5)]
            .map(|(id, cause)| FaultReport { id: FaultId(id), ..fault(0, Some(cause)) });
        add_ids(&mut events, &faults);
        assert!(events[0].fields.is_empty());
        assert_eq!(events[1].fields[meta::FAULTS], "f1 f2");
    }

    #[test]
    fn fault_records_recognize_the_kinds_of_the_simulator() {
        let classify = |fault: Fault| {
            let record = FaultRecord { kind: fault.kind().to_owned(), ..FaultRecord::default() };
            (record.blocks_packets(), record.is_clock_skew())
        };
        let side = || Side::Machine("a".to_owned());
        for both_ways in [true, false] {
            assert_eq!(
                classify(Fault::Partition { from: side(), to: side(), both_ways }),
                (true, false)
            );
            assert_eq!(
                classify(Fault::Hold { from: side(), to: side(), both_ways }),
                (true, false)
            );
        }
        assert_eq!(classify(Fault::Skew { machine: "a".to_owned(), nanos: 1 }), (false, true));
    }
}
