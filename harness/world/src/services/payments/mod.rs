//! The card payments of a bank, after those of Monzo.
//!
//! ```text
//! customers ─────────────► edge ──► proxy ──► feed, account, current-account, ledger, …
//! card network ► data centre ► card-processor ► proxy ► ledger ──► database
//! health check ──────────► edge                     monitor ◄── /metrics of edge, card-processor
//! ```
//! If the cluster does not answer, the data centres approve card payments on their own ("stand in";
//! monzo.com/blog, "Processing payments in Monzo stand-in"). The design of these programs is not
//! published: constants without a source are assumptions.

pub mod card_network;
pub mod data_centre;
pub mod database;
pub mod journal;
pub mod payment;
