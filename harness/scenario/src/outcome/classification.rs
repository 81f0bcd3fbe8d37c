//! The kinds of downtimes, failures and violations, which format 1 stores beside their messages.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::stop::ViolationDetail;

/// The kinds of an outcome's downtimes, failures and violations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Classification {
    /// One item for each of the outcome's `downtimes`.
    pub downtimes: Vec<DowntimeKind>,
    /// The indexes of the outcome's `failures` in which DNS responded with NXDOMAIN.
    pub nxdomain_failures: BTreeSet<usize>,
    /// One item for each of the outcome's `violations`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<ViolationDetail>,
    /// The final checks that did not run because of the outcome's `until`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_checks: Vec<String>,
}

/// The reason for a downtime, and whether it was continuous.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DowntimeKind {
    /// What was wrong.
    pub reason: DowntimeReason,
    /// Whether the period includes short recoveries.
    pub has_breaks: bool,
}

impl DowntimeKind {
    /// No apiserver ran at any time in the period.
    pub const NO_APISERVER: Self =
        DowntimeKind { reason: DowntimeReason::NoApiserver, has_breaks: false };

    /// Returns the message for `Downtime::why`.
    pub fn describe(self) -> String {
        format!("{}{}", self.reason.describe(), if self.has_breaks { " with breaks" } else { "" })
    }
}

/// Why the control plane was down. Each apiserver reason implies the ones after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DowntimeReason {
    /// etcd had no working leader.
    NoQuorum,
    /// All apiservers were stopped or paused.
    NoApiserver,
    /// All running apiservers failed the load balancer's health check.
    ApiserversUnreachable,
    /// etcd received no writes.
    NoWrites,
    /// A stored outcome has a reason that this release does not know.
    #[serde(other)]
    Unknown,
}

impl DowntimeReason {
    /// Describes the reason.
    pub fn describe(self) -> &'static str {
        match self {
            Self::NoQuorum => "etcd has no quorum",
            Self::NoApiserver => "no apiserver runs",
            Self::ApiserversUnreachable => "the load balancer reaches no apiserver",
            Self::NoWrites => "no write of an apiserver reaches etcd",
            Self::Unknown => "the control plane is down",
        }
    }
}
