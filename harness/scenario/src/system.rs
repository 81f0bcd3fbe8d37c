//! The kinds of systems.

/// The kind of system that a scenario simulates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SystemKind {
    /// A cluster with Kubernetes, and its services.
    #[default]
    Bank,
    /// No Kubernetes: etcd and its clients, machines with commands, or both.
    Etcd,
}

impl SystemKind {
    /// The names that this repository uses. The variants were named after the first scenarios of each kind.
    #[doc(hidden)]
    pub const KUBERNETES: Self = Self::Bank;
    #[doc(hidden)]
    pub const STANDALONE: Self = Self::Etcd;

    /// Describes the component that many journeys share and that can fail as a whole.
    pub fn shared_path(self) -> &'static str {
        match self {
            SystemKind::KUBERNETES => "through the mesh",
            SystemKind::STANDALONE => "that needs a quorum",
        }
    }
}
