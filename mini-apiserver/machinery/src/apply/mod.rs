//! Server-side apply and the owners of fields, after `sigs.k8s.io/structured-merge-diff`.
//!
//! | module | purpose |
//! |---|---|
//! | [`fields`] | sets of fields |
//! | [`shape`] | which parts of a value have owners of their own |
//! | [`compare`] | the fields in which two objects differ |
//! | [`managed`] | the list of owners |
//! | [`check`], [`merge`] | validates an applied object, and merges it into the stored object |
//! | [`server_side`] | the whole operation |
//! | [`versions`] | the same for owners in versions that need a conversion |

pub mod check;
pub mod compare;
pub(crate) mod fields;
pub mod managed;
pub(crate) mod merge;
pub mod server_side;
pub mod shape;
pub mod versions;
