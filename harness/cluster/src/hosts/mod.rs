//! Hosts, the programs on them, and what those programs see of their operating system.
//!
//! Each module uses only those before it:
//!
//! | module | content |
//! |---|---|
//! | `machines`, `services` | the hosts, and what Kubernetes adds to them |
//! | `disk_errors`, `user_code`, `unit`, `restarts`, `units` | the programs, and their supervision |
//! | `target`, `places` | select hosts and programs by name, and name what their calls concern |
//! | `names`, `variables` | DNS and the environment |
//! | `system`, `net` | serve unchanged code, and code that uses an `Env` |
//! | `launch`, `clients` | start the user's functions |
//! | `waits` | explains a test that does not end |

pub(crate) mod clients;
pub(crate) mod disk_errors;
pub(crate) mod launch;
pub(crate) mod machines;
pub(crate) mod names;
pub(crate) mod net;
pub(crate) mod places;
pub(crate) mod restarts;
pub(crate) mod services;
pub(crate) mod system;
pub(crate) mod target;
pub(crate) mod unit;
pub(crate) mod units;
pub(crate) mod user_code;
pub(crate) mod variables;
pub(crate) mod waits;
