//! Writes the result of a command where `--json` asks for it.

use serde_json::Value;

use super::args::JsonArgs;
use super::error::CliError;
use super::{analysis, output, recorded_run};
use harness_scenario::Format;

/// The results that no command reads back.
const SUMMARY: Format = Format::new("result", 1);

impl JsonArgs {
    /// Whether JSON takes the place of the usual output.
    pub fn is_printed(&self) -> bool {
        self.path.as_ref().is_some_and(|path| path.as_os_str() == "-")
    }

    /// Checks, before any run, that the file can be written and holds no data of a newer format.
    pub fn check(&self, format: Format) -> Result<(), CliError> {
        let Some(path) = self.path.as_ref().filter(|_| !self.is_printed()) else { return Ok(()) };
        recorded_run::check_writable("--json", path)?;
        analysis::check_format("--json", format, path)
    }

    /// As [`JsonArgs::check`], for [`JsonArgs::print_summary`].
    pub fn check_summary(&self) -> Result<(), CliError> {
        self.check(SUMMARY)
    }

    /// Prints the usual output or `json`, and writes `json` to its file.
    pub fn print(&self, json: &str, usual: impl FnOnce() -> String) {
        if !self.is_printed() {
            output::print_result(&usual());
        }
        if let Some(path) = &self.path {
            output::save("--json", path, json.as_bytes());
        }
    }

    /// As [`JsonArgs::print`], for an object that has no format of its own.
    pub fn print_summary(
        &self,
        summary: &Value,
        usual: impl FnOnce() -> String,
    ) -> Result<(), CliError> {
        self.print(&analysis::json(&SUMMARY.stamp(summary))?, usual);
        Ok(())
    }
}
