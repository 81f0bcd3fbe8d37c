//! Renders the result of `anatomy interactions`.
//!
//! `terminal` prints the top pairs, `html` adds a heat map, and `wording` has the text that both use.

mod html;
mod terminal;
mod wording;

pub use html::html;
pub use terminal::{candidates, terminal};
