//! The kinds of systems.

/// The kind of system that a scenario simulates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SystemKind {
    /// A cluster with Kubernetes, and its services.
    #[default]
    Kubernetes,
    /// No Kubernetes: etcd and its clients, machines with commands, or both.
    Standalone,
}

impl SystemKind {
    /// Describes the component that many journeys share and that can fail as a whole.
    pub(crate) fn shared_path(self) -> &'static str {
        match self {
            SystemKind::Kubernetes => "through the mesh",
            SystemKind::Standalone => "that needs a quorum",
        }
    }
}
