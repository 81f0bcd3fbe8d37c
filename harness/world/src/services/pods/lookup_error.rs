//! The ways in which a pod's DNS look-up fails.

use crate::record::telemetry::FailureKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LookupError {
    NoServer,
    NoResponse,
    /// A NetworkPolicy dropped the query.
    Dropped,
    /// Streamed routes are missing or stale, so the query reached no server.
    Unrouted(FailureKind),
    NxDomain,
    ServFail,
    Refused,
    NoAddress,
    WrongAddress,
}

impl LookupError {
    /// Returns the error for a failure that streamed routes or a NetworkPolicy caused.
    pub fn unrouted(kind: FailureKind) -> Option<Self> {
        use FailureKind::{NodeWithoutRoutes, PodWithoutRoutes, PolicyDrop, StaleRoute};
        match kind {
            StaleRoute | PodWithoutRoutes | NodeWithoutRoutes => Some(Self::Unrouted(kind)),
            PolicyDrop => Some(Self::Dropped),
            _ => None,
        }
    }

    /// Returns whether a resolver gives up without asking another server.
    pub fn is_final(self) -> bool {
        matches!(self, Self::NxDomain | Self::NoAddress | Self::WrongAddress)
    }

    pub fn kind(self) -> FailureKind {
        match self {
            Self::NoServer | Self::NoResponse => FailureKind::Other,
            Self::Dropped => FailureKind::PolicyDrop,
            Self::Unrouted(kind) => kind,
            Self::NxDomain => FailureKind::NxDomain,
            Self::ServFail | Self::Refused | Self::NoAddress | Self::WrongAddress => {
                FailureKind::BadDnsResponse
            }
        }
    }

    pub fn describe(self) -> &'static str {
        match self {
            Self::NoServer => "no DNS server is ready",
            Self::NoResponse | Self::Dropped => "no DNS server answers",
            Self::Unrouted(_) => "no route to a DNS server",
            Self::NxDomain => "NXDOMAIN",
            Self::ServFail => "SERVFAIL",
            Self::Refused => "REFUSED",
            Self::NoAddress => "the answer has no address",
            Self::WrongAddress => "the answer has the wrong address",
        }
    }
}
