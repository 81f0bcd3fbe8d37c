//! A small scenario with manifests, to which tests add steps and rules.

use std::path::{Path, PathBuf};

use super::program::{anatomy, verbose};

pub const MANIFEST: &str = include_str!("../scenarios/shop.yaml");
const FRAME: &str = r#"title = "A shop"
time-zero = 2026-01-05T12:00:00Z
manifests = "shop.yaml"
cluster = { zones = ["a"], namespace = "shop", etcd-members = 1, apiservers = 1 }
number = [{ name = "workers", default = 2, min = 2, max = 2 }]
act = [{ name = "day", starts = "12:00", ends = "+90s" }]
nodes = { cpu = 1 }
workload.patience = "3s"
workload.journey = [{ name = "visits", entry = "app", path = ["web"], rate = 2, objective = 0.99, critical = true }]
"#;

/// The scenario in a folder of its own.
pub struct Shop {
    pub folder: PathBuf,
    pub file: String,
}

impl Shop {
    /// Writes the scenario with more lines, the first of which has the number 10.
    pub fn with(name: &str, more: &str) -> Shop {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("shop").join(name);
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder).expect("a folder");
        let shop = Shop { file: folder.join("shop.toml").to_string_lossy().into_owned(), folder };
        shop.write("shop.yaml", MANIFEST);
        shop.write("shop.toml", &format!("{FRAME}{more}"));
        shop
    }

    pub fn write(&self, name: &str, text: &str) {
        std::fs::write(self.folder.join(name), text).expect("a file");
    }

    /// Runs a command on the scenario, and checks that it prints these texts.
    pub fn prints(&self, command: &str, options: &[&str], expected: &[&str]) -> String {
        prints(&[&[command, &self.file], options].concat(), expected)
    }
}

/// Returns a step.
pub fn step(at: &str, action: &str) -> String {
    format!("[[step]]\nact = 'day'\nat = '{at}'\nactor = 'team'\n{action}\n")
}

/// Checks that the program succeeds and prints these texts on its long page. Returns its output,
/// with a single space between words.
pub fn prints(arguments: &[&str], expected: &[&str]) -> String {
    let output = anatomy(&verbose(arguments));
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    let page = String::from_utf8_lossy(&output.stdout);
    let words = page.split_whitespace().collect::<Vec<_>>().join(" ");
    for text in expected {
        assert!(words.contains(text), "{arguments:?} should print {text}: {page}");
    }
    words
}
