//! The cluster's objects, as an operator test sees them.
//!
//! [`mirror`] follows every write and keeps the current [`objects`]. [`fields`] flattens an object, with
//! placeholders for the [`names`] and [`times`] that differ between runs. A [`pattern`] selects objects or
//! fields, [`conditions`] reads an object's health, and [`given`] records the values that users wrote.
//! [`services`] finds the endpoints of a Service, and the replicas that could replace them.

pub(crate) mod conditions;
pub(crate) mod fields;
pub(crate) mod given;
pub(crate) mod mirror;
pub(crate) mod names;
pub(crate) mod objects;
pub(crate) mod pattern;
pub(crate) mod services;
pub(crate) mod times;
