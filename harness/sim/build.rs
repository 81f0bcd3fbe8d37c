//! Checks the settings of the user's crate before the other crates are compiled, which takes minutes.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // tokio's hooks for tasks and the seed of its scheduler exist only with this flag.
    if var("CARGO_CFG_TOKIO_UNSTABLE").is_err() {
        println!(
            "cargo::error=the simulator needs a compiler flag. Create the file `.cargo/config.toml` beside your \
             `Cargo.toml` with the lines `[build]` and `rustflags = [\"--cfg\", \"tokio_unstable\"]`"
        );
        println!(
            "cargo::error=`cargo install` ignores that file. Use `cargo install --locked --git URL anatomy-lab \
             --config 'build.rustflags=[\"--cfg\",\"tokio_unstable\"]'` with the URL of the repository"
        );
        if var("CARGO_ENCODED_RUSTFLAGS").is_ok_and(|flags| !flags.is_empty()) {
            println!(
                "cargo::error=if the file exists, the flags come from another place that has priority, for \
                 example from the variable RUSTFLAGS. Add `--cfg tokio_unstable` there"
            );
        }
    }
    let [system, processor] = ["OS", "ARCH"].map(|name| var(format!("CARGO_CFG_TARGET_{name}")));
    let is_supported = system.as_deref() == Ok("linux")
        && matches!(processor.as_deref(), Ok("x86_64" | "aarch64"));
    if !is_supported {
        println!("cargo::error=the simulator works only on Linux, on x86-64 and AArch64");
    }
}
