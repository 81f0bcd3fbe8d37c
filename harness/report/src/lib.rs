//! Output of runs and analyses: terminal pages, the HTML report, and files for other tools.

pub mod export;
mod figures;
mod headline;
pub mod incident_report;
mod map_view;
pub mod terminal;
