//! Writes each page with Rust blocks to `OUT_DIR/PAGE.rs`, and their modules to `OUT_DIR/examples.rs`.

mod pages;
mod translate;

use std::fs;
use std::path::PathBuf;

/// What the fragments of a page take for granted. `any()` has every type, and `it/stubs.rs` has the missing crates.
const CONTEXTS: [(&str, &str); 10] = [
    (
        "README.md",
        "use anatomy_cluster::{Chaos, Postgres, Program};
         let stock: i32 = any();
         let (postgres, url): (Postgres, String) = any();",
    ),
    (
        "docs/control-plane/mini-apiserver.md",
        "let listener = any();
         let stop = std::future::pending::<()>();",
    ),
    (
        "docs/library/debugging.md",
        "async fn test(_: anatomy_cluster::Sim) -> anatomy_cluster::Result { any() }",
    ),
    ("docs/library/grpc.md", "use anatomy_cluster::Chaos;"),
    ("docs/library/images.md", "use anatomy_cluster::{Chaos, Program};"),
    ("docs/search.md", "use anatomy_cluster::{Chaos, Program, Suite};"),
    ("docs/library/programs.md", "use anatomy_cluster::{Postgres, Program, Redis};"),
    (
        "docs/library/search.md",
        "use anatomy_cluster::{Chaos, Result, Sim};
         async fn test(_: Sim) -> Result { any() }",
    ),
    (
        "docs/library/workloads.md",
        "let mut db: sqlx::Pooled = crate::stubs::any();
         let history: anatomy_cluster::History<(u8, i32), i32> = crate::stubs::any();
         async fn place_order(_: u32) -> anatomy_cluster::Result { crate::stubs::any() }
         async fn stored_order_ids() -> anatomy_cluster::Result<Vec<u32>> { crate::stubs::any() }",
    ),
    (
        "docs/operators/kube-rs.md",
        "mod backup_operator {
             pub async fn run(_: kube::Client) {}
         }",
    ),
];

fn main() {
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("Cargo sets it"));
    let mut modules = String::new();
    let mut unused = Vec::from(CONTEXTS);
    for (number, (path, text)) in pages::all().into_iter().enumerate() {
        let context = CONTEXTS.iter().find(|(page, _)| *page == path).map_or("", |(_, code)| code);
        let function = translate::translate(&text, context);
        let Some(function) = function.unwrap_or_else(|error| panic!("{path}: {error}")) else {
            continue;
        };
        unused.retain(|(page, _)| *page != path);
        let file = out.join(format!("{path}.rs"));
        fs::create_dir_all(file.parent().expect("it is in OUT_DIR")).expect(&path);
        fs::write(&file, function).expect(&path);
        modules += &format!("mod page_{number} {{ use crate::stubs::*; include!({file:?}); }}\n");
    }
    assert!(unused.is_empty(), "these contexts have no page with a Rust block: {unused:?}");
    fs::write(out.join("examples.rs"), modules).expect("OUT_DIR is writable");

    // What the examples read while they compile.
    fs::write(out.join("docs/library/web.yaml"), "").expect("OUT_DIR is writable");
    for program in ["shop", "wallet"] {
        println!("cargo::rustc-env=CARGO_BIN_EXE_{program}={program}");
    }

    for input in pages::READMES.into_iter().chain(["docs"]) {
        println!("cargo::rerun-if-changed={}", pages::root().join(input).display());
    }
}
