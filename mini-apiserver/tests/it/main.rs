//! Integration tests. They share one binary, because each binary compiles the HTTP stack again.

mod access;
mod admission;
mod arguments;
mod control_plane;
mod custom_resources;
mod differential;
mod embedded_etcd;
mod envtest;
mod housekeeping;
mod kube_operator;
mod kubectl;
mod large_input;
mod launch;
mod limits;
mod local_control_plane;
mod manual;
mod pods;
mod program;
mod reference;
mod sequences;
mod simulated;
mod simulated_control_plane;
mod storage;
mod stored_releases;
mod upstream;
mod wire;
