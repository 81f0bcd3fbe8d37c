//! The state of the system that journeys do not show: the control plane, and the kernels' sockets.

use serde::{Deserialize, Serialize};

use crate::{Calendar, describe_duration};

/// A part of the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ControlPlanePart {
    /// The etcd cluster.
    Etcd,
    /// All apiservers together.
    Apiservers,
}

/// A period within one act in which a part of the control plane was down.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Downtime {
    /// The part.
    pub part: ControlPlanePart,
    /// The start, in seconds from the scenario's zero.
    pub start: f64,
    /// The end; none if the part was still down when the last act ended.
    pub end: Option<f64>,
    /// What was wrong at the start: `etcd has no quorum`.
    pub why: String,
}

impl Downtime {
    /// Describes the period with its times.
    pub fn describe(&self, calendar: &Calendar) -> String {
        let from = calendar.time_and_day(self.start);
        match self.end {
            Some(end) => {
                let lasted = describe_duration(end.floor() - self.start.floor());
                format!("{} for {lasted} from {from} to {}", self.why, calendar.time(end))
            }
            None => format!("{} from {from} to the end", self.why),
        }
    }
}

/// A socket that a kernel holds for no process: an unanswered handshake, or a closed connection.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LeftoverSocket {
    /// The machine.
    pub machine: String,
    /// The local address.
    pub local: String,
    /// The address of the peer.
    pub peer: String,
    /// The state, as `netstat` names it.
    pub state: String,
    /// The seconds since the handshake began or the connection was closed.
    pub age: f64,
}
