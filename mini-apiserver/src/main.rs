//! Runs a control plane, or an apiserver of a historical release, on a real machine.

mod program;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
// It has no code, and only selects features.
use harness_features as _;
use program::flags::Flags;
use program::serve::{self, Role};
use program::{envtest, etcd, ignored};

/// A Kubernetes control plane for tests: etcd, apiserver, controllers, scheduler and simulated nodes
/// in one process. Pods become ready without containers. It serves TLS on the loopback interface,
/// and writes a kubeconfig with an administrator's credentials.
#[derive(Parser)]
#[command(name = "mini-apiserver", version, args_override_self = true)]
#[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    #[command(flatten)]
    flags: Flags,
}

#[derive(Subcommand)]
enum Command {
    /// Print the envtest assets directory: export KUBEBUILDER_ASSETS=$(mini-apiserver envtest)
    Envtest(envtest::Arguments),
    /// Run as envtest's `etcd` binary
    #[command(hide = true, version, args_override_self = true)]
    Etcd(Box<mini_etcd::flags::Flags>),
    /// Run as envtest's `kube-apiserver` binary, with a warning for unsupported flags
    #[command(hide = true, version)]
    KubeApiserver(Box<Flags>),
}

async fn run(arguments: Arguments) -> Result<(), String> {
    match arguments.command {
        None => serve::run(arguments.flags, Role::ControlPlane).await,
        Some(Command::KubeApiserver(flags)) => serve::run(*flags, Role::Envtest).await,
        Some(Command::Etcd(_)) => etcd::run().await,
        Some(Command::Envtest(arguments)) => envtest::run(&arguments),
    }
}

fn main() -> ExitCode {
    let mut words: Vec<_> = std::env::args_os().collect();
    if words.get(1).is_some_and(|command| command == "kube-apiserver") {
        words = ignored::remove(words);
    } else if words.get(1).is_some_and(|command| command == "etcd") {
        match mini_etcd::environment::normalize(words.split_off(1)) {
            Ok(own) => words.extend(own),
            Err(error) => {
                eprintln!("mini-apiserver: {error}");
                return ExitCode::from(2);
            }
        }
    }
    let arguments = Arguments::parse_from(words);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result =
        runtime.map_err(|error| error.to_string()).and_then(|it| it.block_on(run(arguments)));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mini-apiserver: {error}");
            ExitCode::FAILURE
        }
    }
}
