//! The faults that affect one message: holding it, and what its protocol can put in its place.

use harness_sim::ProcessId;
use harness_sim::io_events::Operation;
use harness_wire::{Fault, Opening, Sender};

use super::active::Undo;
use crate::hosts::units::units;
use crate::model::kinds::Action;
use crate::model::naming::TEST_HOST;
use crate::state::conversations::{Connection, Flow, conversations};
use crate::state::report::{Effect, EntryId, Shown, report};
use crate::state::timeline::timeline;
use crate::state::transfer::Transfer;
use crate::state::world;

/// A TCP message that has been written in this instant, and has not left its host yet.
#[derive(Clone, Copy)]
pub(crate) struct Sent {
    /// The sender and the receiver.
    pub processes: [ProcessId; 2],
    flow: Flow,
    connection: Connection,
    sender: Sender,
    opening: Option<Opening>,
    is_one_stream: bool,
}

/// Returns `None` for an action that needs no protocol.
fn fault_of(action: Action) -> Option<Fault> {
    Some(match action {
        Action::Cancel => Fault::Cancel,
        Action::EndSession => Fault::EndSession,
        Action::RefuseRequest => Fault::Refuse,
        Action::ReplaceResponse => Fault::Replace,
        Action::GoAway => Fault::GoAway,
        Action::Exclude => Fault::Exclude,
        Action::ResetStream => Fault::Reset,
        Action::CutStream => Fault::Cut,
        Action::HoldStream => Fault::HoldStream,
        Action::HoldWindows => Fault::HoldWindows,
        _ => return None,
    })
}

impl Sent {
    pub fn of(Transfer { event, parts, is_one_stream, .. }: &Transfer) -> Option<Sent> {
        let message = event.message.as_ref()?;
        let [from, to] = message.flow.map(|address| address.ip());
        let takes_a_link = from != to && !to.is_loopback();
        (event.operation == Operation::Write && !message.is_datagram && takes_a_link).then(|| {
            let (connection, sender) = Connection::of(event, message);
            let part = parts.first().filter(|part| part.call.is_some() == *is_one_stream);
            Sent {
                processes: [event.process, message.peer],
                flow: message.flow,
                connection,
                sender,
                opening: part.and_then(|part| part.opening),
                is_one_stream: *is_one_stream,
            }
        })
    }

    pub fn allows(&self, action: Action) -> bool {
        match fault_of(action) {
            Some(fault) => self.opening.is_some_and(|at| conversations().allows(fault, at)),
            None => action == Action::Hold && !self.is_one_stream,
        }
    }

    pub(super) fn inject(self, shown: Shown, action: Action) -> Undo {
        assert!(self.allows(action), "{action:?} does not fit this message");
        let Sent { processes, flow, connection, sender, opening, .. } = self;
        let [from, to] = processes
            .map(|process| units().of(process).map_or(TEST_HOST.to_owned(), |unit| unit.label()));
        let Some(fault) = fault_of(action).zip(opening) else {
            // Later messages on the same connection wait behind it, as TCP requires.
            let (hold, text) =
                (world().hold_flow(flow), format!("hold of one message from {from} to {to}"));
            let entry = report().log(shown, text, Effect::Counted(vec![hold]));
            return show_hold(entry, flow, false, move || world().end(hold));
        };
        let names = if sender == Sender::Client { [&*from, &*to] } else { [&*to, &*from] };
        let (text, has_effect) = conversations().inject(connection, fault, names);
        let entry = report().log(shown, text, Effect::Known(has_effect));
        if action.traits().is_instant || !has_effect {
            return Box::new(|| ());
        }
        show_hold(entry, flow, true, move || conversations().release(connection, fault))
    }
}

fn show_hold(entry: EntryId, flow: Flow, is_alone: bool, end: impl FnOnce() + 'static) -> Undo {
    timeline().mark_held(flow, is_alone);
    Box::new(move || {
        end();
        report().log_end(entry, true);
        timeline().mark_released(flow);
    })
}
