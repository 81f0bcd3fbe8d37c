//! Internal to anatomy, without a stable API: terminal pages, the HTML report, and files for other tools.

pub mod export;
mod figures;
mod headline;
pub mod incident_report;
pub mod interactions;
mod map_view;
mod phases;
mod stand_in;
mod story_rows;
mod storyline;
mod success_series;
pub mod terminal;
