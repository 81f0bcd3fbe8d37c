//! Relates the faults of a run to the steps that injected them.

use harness_sim::{Event, FaultReport};

/// Returns the event with which a step announced a fault. The staff and random plans log each fault
/// in the task that starts it.
pub fn step<'e>(fault: &FaultReport, events: &'e [Event]) -> Option<&'e Event> {
    let number = events.binary_search_by_key(&fault.cause?, |event| event.id).ok()?;
    let event = &events[number];
    (event.kind.starts_with("step.") || event.kind == "chaos").then_some(event)
}

/// Whether a step injected faults of which none had an effect.
pub fn is_inert(step: &Event, faults: &[FaultReport]) -> bool {
    let mut own = faults.iter().filter(|fault| fault.cause == Some(step.id)).peekable();
    own.peek().is_some() && own.all(|fault| fault.effects == 0)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use harness_sim::FaultId;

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
}
