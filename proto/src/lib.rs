//! Internal to anatomy: the wire formats of etcd, Raft, stored Kubernetes objects and server reflection.
//!
//! Packages, messages, field numbers and types are those of the real systems, so that their tools can
//! talk to the simulated programs. Repeated fields are `Vec`, bytes are [`bytes::Bytes`], and maps are
//! `BTreeMap`, because their order has to be the same in every run.
//!
//! `generated/` is produced from `proto/*.proto` by `tests/extra/protox.rs`.
#![allow(missing_docs, reason = "the .proto files document the fields")]

/// All formats as a `FileDescriptorSet`, for server reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.bin");

/// Raft messages and log entries of etcd 3.x.
pub mod raftpb {
    include!("generated/raftpb.rs");
}

/// Keys, values and events of etcd's store.
pub mod mvccpb {
    include!("generated/mvccpb.rs");
}

/// Permissions of etcd's roles.
pub mod authpb {
    include!("generated/authpb.rs");
}

/// The etcd v3 API and the requests in etcd's Raft log.
pub mod etcdserverpb {
    include!("generated/etcdserverpb.rs");
}

/// etcd's service for locks.
pub mod v3lockpb {
    include!("generated/v3lockpb.rs");
}

/// etcd's service for elections.
pub mod v3electionpb {
    include!("generated/v3electionpb.rs");
}

/// Server reflection.
pub mod reflection {
    include!("generated/grpc.reflection.v1.rs");
}

/// Kubernetes objects as stored in etcd: the `runtime.Unknown` envelope and its content.
pub mod k8s {
    include!("generated/k8s.rs");
}
