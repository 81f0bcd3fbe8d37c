//! Tests with real programs: C, the shell and Python, and Go, Node and Java where they are installed.

mod addresses;
mod cluster;
mod containers;
mod disk;
mod driver;
mod exact;
mod host;
mod limits;
mod linux;
mod network;
mod points;
mod waits;
