//! Runs a member on a real machine.

use std::process::ExitCode;

use harness_env::real::Machine;
// It has no code, and only selects features.
use harness_features as _;
use mini_etcd::environment;
use mini_etcd::flags::Flags;
use mini_etcd::server::{Config, run};

async fn stopped() {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        return std::future::pending().await;
    };
    tokio::select! {
        biased;
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

fn serve(config: Config) -> Result<(), String> {
    // Go raises the soft limit too. If that fails, the member stays within the current one.
    drop(rlimit::increase_nofile_limit(u64::MAX));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|e| e.to_string())?.block_on(async {
        let env = Machine::new("etcd", ".").env();
        run(env, config, stopped()).await.map_err(|e| e.to_string())
    })
}

fn main() -> ExitCode {
    let config = match environment::configure(std::env::args_os().collect(), |flags: Flags| flags) {
        Ok(config) => config,
        Err(error) => {
            eprintln!("mini-etcd: {error}");
            return ExitCode::from(2);
        }
    };
    match serve(config) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mini-etcd: {error}");
            ExitCode::FAILURE
        }
    }
}
