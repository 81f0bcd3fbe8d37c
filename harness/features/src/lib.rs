//! Internal to anatomy, and without code: its manifest selects the features that any of the four programs needs.
//!
//! `cargo install` resolves the features of each package alone. One feature of tokio that differs
//! would compile tokio, and every crate above it, again for the next program. The test
//! `the_four_programs_have_the_same_features` names what this manifest lacks.
