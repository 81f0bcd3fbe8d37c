//! Renders the result of `anatomy interactions`.
//!
//! `terminal` prints one screen, and `html` has a `card` for each finding and a heat map. Both take their text
//! from `finding` and `wording`. `comparison` renders the result of `--fail-on worse`.

mod card;
pub mod comparison;
mod finding;
mod html;
mod terminal;
mod wording;

pub use finding::{plain, recheck, status};
pub use html::html;
pub use terminal::{candidates, terminal};
