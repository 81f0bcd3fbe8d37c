//! Reads and checks scenario files. The types that it returns do not depend on this module.
//!
//! `document` gives keys and keywords one spelling, and `include` merges the included files into it.
//! Two passes follow, because serde checks each key by itself but not how keys depend on each other.
//! `file` holds the parsed text with the position of every value; `resolve` checks names, times and
//! levels against each other, with one module for each kind of table. Each pass reports the first
//! mistake with its line and the allowed values.

mod acceptances;
mod action;
mod acts;
mod arguments;
mod causes;
mod cel_comments;
mod certificates;
mod client;
mod commands;
mod constraint;
mod declared;
mod document;
pub(crate) mod editor_schema;
mod file;
mod include;
mod inventory;
mod keys;
mod limits;
mod manifests;
mod number;
mod object_names;
mod object_warnings;
mod parameters;
mod parse;
mod platform;
mod requests;
mod resolve;
mod route_streams;
mod rule;
pub(crate) mod schema;
pub(crate) mod service_keys;
mod services;
mod target;
mod texts;
mod values;
mod warnings;
mod yaml_comments;

pub use document::read_toml;
