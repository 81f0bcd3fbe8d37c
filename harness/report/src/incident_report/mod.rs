//! The incident report: one HTML file that needs no server and loads nothing.
//!
//! The file contains the style, the drawings (SVG), the script and all numbers as JSON. Pure
//! functions turn the run into coordinates and texts, and the template `page.html` places them.
//! Most tests therefore need no browser.

mod alerts;
pub mod analysis_files;
mod axis;
mod but_for;
mod cause_graph;
mod cause_links;
mod cause_text;
mod cutsets;
mod discovery_state;
mod graph_layout;
mod hasse;
mod health;
mod impact;
mod indicators;
mod interactions;
mod latent_bands;
mod lessons_learned;
pub(crate) mod markdown;
mod opening;
mod operations;
mod overview;
mod page;
mod passages;
mod policies;
mod recorded_incident;
mod replay;
mod sealing;
mod service_gauges;
mod share_bar;
mod success_rate;
mod summary_card;
mod sweep_file;
#[cfg(test)]
mod tests;
mod timeline;
mod timeline_arrows;
mod violation_logs;

pub use analysis_files::Analyses;
pub use page::findings_page;
pub use passages::passages;
pub use sealing::read_sealing;
pub use sweep_file::read_maps;

use harness_explore::sealing::Sealing;
use harness_explore::sweep::RecoveryMap;
use harness_scenario::outcome::Event;
use harness_scenario::{Outcome, Scenario};

/// The width of a drawing. It is the text width of a window of 1,000 pixels, where texts of 12
/// units are readable. Wider windows enlarge the drawings.
const DRAWING_WIDTH: f64 = 960.0;

/// The input of a report.
pub struct Report<'a> {
    /// The scenario.
    pub scenario: &'a Scenario,
    /// The outcome of the run.
    pub outcome: &'a Outcome,
    /// All events of the run, in order.
    pub events: &'a [Event],
    /// The results of analyses.
    pub analyses: &'a Analyses,
    /// The hash of the program that executed the run.
    pub build: &'a str,
}

impl Report<'_> {
    /// Returns whether the explanation is about this run.
    fn is_explained(&self) -> bool {
        let explanation = self.analyses.explanation.as_ref();
        explanation.is_some_and(|explanation| explanation.digest == self.outcome.digest)
    }

    /// Renders the report as HTML, with the maps of a sweep. If `sealing` is about this run, the page
    /// has the probability of the outage over time.
    pub fn html(&self, sealing: Option<&Sealing>, maps: &[RecoveryMap]) -> String {
        page::html(self, sealing, maps)
    }

    /// Renders the initial frame of the replay as SVG; none if the run has no recorded machines.
    pub fn picture(&self) -> Option<String> {
        page::picture(self)
    }

    /// Renders a post-mortem in Markdown, with the maps of a sweep.
    pub fn markdown(&self, maps: &[RecoveryMap]) -> String {
        markdown::markdown(self, maps)
    }
}
