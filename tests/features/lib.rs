//! Has no code. Its manifest enables the dependency features that the tests need, and it is a default
//! workspace member, so `cargo test --workspace` reuses the crates that `cargo run` has built.
//!
//! Packages that are often tested alone have it as a dev-dependency, so it does not affect library users or
//! `cargo install`. `readme_commands_and_package_tests_share_one_build` names any missing feature.
