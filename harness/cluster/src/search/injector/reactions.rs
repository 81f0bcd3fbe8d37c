//! Finds the timeouts that fire during a fault, without knowing any program's timers: a program says something that it
//! has not said since the fault began.

use std::collections::BTreeSet;
use std::time::Duration;

use harness_sim::ProcessId;
use harness_sim::io_events::Operation;

use super::calls::content;
use crate::hosts::user_code::user_code;
use crate::state::transfer::Transfer;
use crate::state::world;
use harness_wire::stable_words;

/// Messages with ever new words would otherwise fill the trace.
const TIMES_MAX: usize = 200;

pub(super) struct Reactions {
    start: Duration,
    said: BTreeSet<([ProcessId; 2], Vec<String>)>,
    /// Since the start, in ascending order.
    pub times: Vec<Duration>,
}

impl Reactions {
    pub fn from_now() -> Self {
        Reactions { start: world().now(), said: BTreeSet::new(), times: Vec::new() }
    }

    pub fn observe(&mut self, transfer: &Transfer) {
        let event = &transfer.event;
        if let Some((message, content)) = event.message.as_ref().zip(content(transfer))
            && event.operation == Operation::Write
            && self.times.len() < TIMES_MAX
            && user_code().includes(event.process)
            && self.said.insert(([event.process, message.peer], stable_words(content.head)))
        {
            self.times.push(world().now() - self.start);
        }
    }
}
