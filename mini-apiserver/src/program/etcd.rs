//! The program `etcd` of envtest, which is mini-etcd.

use harness_env::real::Machine;
use mini_etcd::flags::Flags;
use mini_etcd::{environment, server};

use super::process::{raise_files_limit, stopped};

/// Runs a member until a signal stops it. It reads the command line anew, together with the `ETCD_*` variables.
pub async fn run() -> Result<(), String> {
    let config = environment::configure(std::env::args_os().skip(1).collect(), |it: Flags| it)?;
    raise_files_limit();
    let env = Machine::new("etcd", ".").env();
    server::run(env, config, stopped()).await.map_err(|error| error.to_string())
}
