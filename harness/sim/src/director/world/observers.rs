//! Lets the director watch a run without changing it.

use std::rc::Rc;

use super::World;
use crate::fabric::capture::{self, Captured};
use crate::logging::{log_records, logs};
use crate::model::record::Event;
use crate::process::{busy_loop, panics, stalls};
use crate::state::io_events::{self, IoEvent};
use crate::state::with_state;

impl World {
    /// Calls `listener` after each transfer between two processes, and after each sync.
    pub fn on_io(&self, listener: impl Fn(IoEvent) + 'static) {
        io_events::set_listener(Some(Rc::new(listener)));
    }

    /// Calls `listener` for each panic, even a caught one, with its source location. That of the director has no `process_id`.
    pub fn on_panic(&self, listener: impl Fn(&Event, Option<&str>) + 'static) {
        panics::add_listener(Rc::new(listener));
    }

    /// Calls `listener` when a million polls have passed at one instant.
    pub fn on_busy_loop(&self, listener: fn()) {
        busy_loop::set_listener(listener);
    }

    /// Calls `listener` at each scheduling point of a simulated client. The task waits for the future that it returns.
    pub fn on_scheduling_point(&self, listener: stalls::Listener) {
        stalls::LISTENER.set(Some(listener));
    }

    /// Calls `listener` for each event that the user's code logs at INFO or above.
    pub fn on_log(&self, listener: impl Fn(&Event) + 'static) {
        logs::add_listener(Rc::new(listener));
    }

    /// Returns the user's last few events, for a failure report.
    pub fn recent_logs(&self) -> Vec<Event> {
        logs::recent()
    }

    /// Sets how many of the user's events are kept. The default is 1,000.
    pub fn keep_logs(&self, capacity: usize) {
        logs::set_capacity(capacity);
    }

    /// Returns whether the user's code has logged more events than are kept.
    pub fn has_dropped_logs(&self) -> bool {
        logs::has_dropped()
    }

    /// Returns the simulated servers' events and the user's kept events, ordered by time.
    pub fn events(&self) -> Vec<Event> {
        let mut events = logs::all();
        with_state(|state| events.extend_from_slice(&state.record.events));
        // A user's event has the id of the next recorded event, and the sort is stable.
        events.sort_by_key(|event| event.id);
        events
    }

    /// Returns the warnings and errors of the simulated servers.
    pub fn server_warnings(&self) -> Vec<Event> {
        let is_warning = |event: &&Event| event.level != "INFO" && !event.machine.is_empty();
        with_state(|state| state.record.events.iter().filter(is_warning).cloned().collect())
            .unwrap_or_default()
    }

    /// Installs the process's global logger. Returns false if it already has another one.
    pub fn capture_log_records() -> bool {
        log_records::install()
    }

    /// Starts to record TCP and UDP packets between machines, including those that get lost.
    pub fn capture_packets(&self) {
        capture::start();
    }

    /// Ends the capture, and returns its packets.
    pub fn take_packets(&self) -> Vec<Captured> {
        capture::take()
    }
}
