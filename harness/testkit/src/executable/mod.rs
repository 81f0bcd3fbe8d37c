//! Tests an operator that is an unchanged program, in any language.
//!
//! Each replica is a simulated process that owns a supervisor of `harness-programs` and passes its bytes on ([`bridge`]). So
//! a fault that kills or pauses that process, or skews its clock, does the same to the child. Faults, checks and reports
//! are those of [`operator`](mod@crate::operator).

mod bridge;
mod command;
mod expression;
mod host;
mod log;
mod surroundings;
mod values;

pub use command::{Executable, StandIn};
pub(crate) use {host::Children, log::Log, surroundings::outside_variable};

use crate::operator::{Manifests, OperatorTest, hosted};

/// Tests an unmodified operator binary.
///
/// It runs as a child process in virtual time, and finds the cluster through `KUBECONFIG`. It sees your files, but
/// its writes stay private. Requires Linux 5.12 or newer on x86-64, with user namespaces.
///
/// ```no_run
/// use anatomy::Manifests;
///
/// anatomy::executable(["./bin/manager", "--leader-elect"])
///     .install("config/crd")
///     .apply(Manifests::read("config/samples").unwrap())
///     .test();
/// ```
///
/// The test fails the `host` check if the binary cannot run, or if user namespaces are missing and you have not called
/// [`Executable::without_namespaces`].
pub fn executable(command: impl Into<Executable>) -> OperatorTest {
    let executable = command.into();
    let stand_ins = executable.stand_ins.clone();
    let hosting = host::Children::new(executable.clone());
    let warnings = Vec::from_iter(hosting.warning());
    let manifests = Manifests { warnings, ..Manifests::default() };
    let mut test = hosted(hosting).install_manifests(manifests);
    executable.identify(&mut test.settings);
    test.with_stand_ins(stand_ins)
}
