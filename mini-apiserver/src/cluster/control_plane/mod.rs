//! What a control plane on a real machine needs beside [`Local`](super::Local): a kubeconfig, and limits for
//! its clients.

mod kubeconfig;
mod limited;

pub use kubeconfig::{kubeconfig, secure_kubeconfig};
pub use limited::Limited;
