//! `anatomy merge`: merges result files.

pub mod args;

use crate::cli::error::CliError;
use crate::cli::output;
use args::MergeArgs;
use harness_explore::sweep::{MergeError, Merged, merge};
use harness_report::terminal::counted;

/// Joins result files.
pub fn run(args: &MergeArgs) -> Result<u8, CliError> {
    args.json.check_summary()?;
    let Merged { runs, repeated, incomplete } =
        merge(&args.files, &args.out).map_err(|error| match error {
            MergeError::TwoDigests { .. } => CliError::Failed(error.to_string()),
            _ => CliError::Usage(error.to_string()),
        })?;
    output::print_message(&format!(
        "{}; dropped {repeated} repeated and {}\n",
        counted(runs, "run"),
        counted(incomplete, "incomplete line")
    ));
    let counts =
        serde_json::json!({ "runs": runs, "repeated": repeated, "incomplete": incomplete });
    args.json.print_summary(&counts, String::new)?;
    Ok(0)
}
