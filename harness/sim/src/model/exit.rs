//! The ways in which a process can end.

use super::record::ComponentState;

/// How a process ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The program returned this result.
    Returned(Result<(), String>),
    /// The director killed it.
    Killed,
    /// It panicked. The message contains the source location.
    Crashed(String),
    /// Its machine lost power.
    PowerLost,
    /// It made a call that does not work in the simulator. The message has the call, its source location
    /// and an alternative.
    Unsupported(String),
}

impl Exit {
    /// Returns the state of a process that ended like this.
    pub(crate) fn state(&self) -> ComponentState {
        match self {
            Exit::Returned(Ok(())) => ComponentState::Stopped,
            Exit::Returned(Err(_)) | Exit::Killed | Exit::Crashed(_) | Exit::Unsupported(_) => {
                ComponentState::Failed
            }
            Exit::PowerLost => ComponentState::PoweredOff,
        }
    }
}
