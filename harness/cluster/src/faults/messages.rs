//! The faults that affect one message: holding it, and putting an error in its place.

use harness_sim::ProcessId;
use harness_sim::io_events::Operation;

use super::active::Undo;
use crate::hosts::units::units;
use crate::model::kinds::Action;
use crate::model::message::{Exchange, UNAVAILABLE, cancellation, termination};
use crate::model::naming::TEST_HOST;
use crate::state::conversations::{Flow, Transfer, reversed};
use crate::state::report::{Effect, Shown, report};
use crate::state::timeline::timeline;
use crate::state::world;

/// A TCP message that has been written in this instant, and has not left its host yet.
#[derive(Clone, Copy)]
pub(crate) struct Sent {
    /// The sender and the receiver.
    pub processes: [ProcessId; 2],
    flow: Flow,
    exchange: Option<Exchange>,
}

impl Sent {
    pub fn of(Transfer { event, decoded, .. }: &Transfer) -> Option<Sent> {
        let message = event.message.as_ref()?;
        let [from, to] = message.flow.map(|address| address.ip());
        let takes_a_link = from != to && !to.is_loopback();
        (event.operation == Operation::Write && !message.is_datagram && takes_a_link).then(|| {
            Sent {
                processes: [event.process, message.peer],
                flow: message.flow,
                exchange: decoded.as_ref().and_then(|decoded| decoded.exchange),
            }
        })
    }

    pub fn allows(&self, action: Action) -> bool {
        matches!(
            (action, self.exchange),
            (Action::Hold, _)
                | (Action::Cancel | Action::EndSession, Some(Exchange::Statement { .. }))
                | (Action::RefuseRequest, Some(Exchange::HttpRequest))
                | (Action::ReplaceResponse, Some(Exchange::HttpResponse))
        )
    }

    pub(super) fn inject(self, shown: Shown, action: Action) -> Undo {
        assert!(self.allows(action), "{action:?} does not fit this message");
        let Sent { processes, flow, exchange } = self;
        let [from, to] = processes
            .map(|process| units().of(process).map_or(TEST_HOST.to_owned(), |unit| unit.label()));
        let (has_effect, text) = match (action, exchange) {
            (Action::Cancel, Some(Exchange::Statement { start, end })) => (
                world().replace(flow, start..end, cancellation()),
                format!("{to} cancels this statement of {from}"),
            ),
            (Action::EndSession, Some(Exchange::Statement { start, end })) => (
                world().replace(flow, start..end, termination()),
                format!("{to} terminates this session of {from}"),
            ),
            (Action::RefuseRequest, _) => (
                world().answer_and_close(flow, UNAVAILABLE),
                format!("{from} gets a 503, and its request does not reach {to}"),
            ),
            (Action::ReplaceResponse, _) => (
                world().answer_and_close(reversed(flow), UNAVAILABLE),
                format!("{to} gets a 503 in place of this response of {from}"),
            ),
            _ => return hold(shown, flow, format!("hold of one message from {from} to {to}")),
        };
        report().log(shown, text, Effect::Known(has_effect));
        Box::new(|| ())
    }
}

/// Later messages on the same connection wait behind it, as TCP requires.
fn hold(shown: Shown, flow: Flow, text: String) -> Undo {
    let fault = world().hold_flow(flow);
    let entry = report().log(shown, text, Effect::Counted(vec![fault]));
    timeline().mark_held(flow);
    Box::new(move || {
        world().end(fault);
        report().log_end(entry, true);
        timeline().mark_released(flow);
    })
}
