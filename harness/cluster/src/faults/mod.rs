//! Injects faults. Each function takes targets that are already checked, and says where its log entry is shown.
//!
//! | module | content |
//! |---|---|
//! | `places`, `active` | the faults that last until they are ended |
//! | `network`, `datagrams`, `machine`, `process` | one function for each fault that a test can inject |
//! | `messages` | the faults of chaos that affect one message |
//! | `operations` | the work of the test that chaos starts |
//! | `victim` | injects one [`Action`](crate::model::kinds::Action) through those functions, and undoes it |
//! | `random` | chaos without a schedule |
//! | `real_files` | notices a run that depends on files which no fault can reach |

pub(crate) mod active;
pub(crate) mod datagrams;
pub(crate) mod machine;
pub(crate) mod messages;
pub(crate) mod network;
pub(crate) mod operations;
mod places;
pub(crate) mod process;
pub(crate) mod random;
pub(crate) mod real_files;
pub(crate) mod victim;
