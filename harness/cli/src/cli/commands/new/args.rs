//! The arguments of `anatomy new`.

use std::path::PathBuf;

use clap::Args;

#[derive(Args)]
pub struct NewArgs {
    /// Scenario name. Creates NAME.toml, which must not exist yet
    pub name: String,
    /// Copy this built-in scenario or file [default: a small example]
    #[arg(long, value_name = "SCENARIO")]
    pub from: Option<String>,
    /// Write a scenario for the Kubernetes manifests in this file or directory, such as the output
    /// of `helm template`
    #[arg(long, value_name = "PATH", conflicts_with = "from")]
    pub from_manifests: Option<PathBuf>,
}
