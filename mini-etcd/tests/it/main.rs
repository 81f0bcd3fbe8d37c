//! Integration tests. They share one binary, because each binary compiles the gRPC stack again.

mod client_loopback;
mod client_member;
mod client_quota;
mod client_recipes;
mod client_support;
mod etcdctl;
mod fuzzed;
mod kube_apiserver;
mod manual;
mod port;
mod process;
mod raft_invariants;
mod raft_malformed_input;
mod raft_mechanisms;
mod raft_support;
mod releases;
mod server;
mod simulated;
