//! Internal to anatomy: the one way to run a real program. It knows no Kubernetes and no scenario.
//!
//! A [`Spec`] describes a program, and prepares its launch on a [`Machine`] or in an image. The [`Supervisor`] starts
//! it, runs it in lock step with the simulation, and returns an [`Ending`]. It alone decides what counts as a
//! [`Crash`]. The caller is its [`Owner`], which takes the output and decides what an ending means for the test.
//!
//! | module | content |
//! |---|---|
//! | `spec`, `executable`, `image` | a command, and its files: those of this machine, or those of an image |
//! | `contents` | the programs and the users in a file system |
//! | `machine` | a disk and the root file systems around it, from one boot to the next |
//! | `supervisor`, `exec`, `pipes` | a running program, and the commands among its processes |
//! | `ending`, `crashes`, `log`, `ansi` | how it has ended, and what it has printed |
//! | `offline`, `cache` | commands outside a simulation; prepared disks and Python bytecode |

pub mod ansi;
mod cache;
pub mod contents;
mod crashes;
mod ending;
mod exceptions;
mod exec;
mod executable;
#[cfg(feature = "images")]
mod image;
mod log;
mod machine;
mod offline;
mod pipes;
mod spec;
mod supervisor;

pub use cache::{Content, create_private, note_activity_in, scan_once, set_cache_directory};
pub use crashes::{Cause, Crash, Panic};
pub use ending::Ending;
pub use exec::Container;
pub use executable::{Executable, own_path, warm_up};
#[cfg(feature = "images")]
pub use image::{Health, IMAGES_VARIABLE, Image, parse_signal};
pub use log::{Line, Log};
pub use machine::{Machine, new_store, require_namespaces};
pub use offline::run_offline;
pub use pipes::{Pipes, Streams};
pub use spec::Spec;
pub use supervisor::{Owner, Supervisor, Unattended};
