//! Compares the programs of `mini-apiserver envtest` with etcd and kube-apiserver from the `PATH`.
//!
//! Both pairs get the flags of envtest: TLS, client certificates, RBAC, and no sync of the disk. Time
//! and memory are those of both programs. `--rounds=N` sets the number of measurements.
#![expect(clippy::disallowed_methods, reason = "a benchmark measures this machine")]

#[path = "../tests/it/envtest/environment.rs"]
mod environment;
mod load;

use std::path::Path;
use std::process::{Child, Command};
use std::time::Instant;

use environment::Environment;
use load::{RATES, https, median, runtime};

/// The results of which less is better. The rates follow them.
const COSTS: [&str; 3] = ["ready, ms", "MiB when ready", "MiB after load"];

fn mebibytes(environment: &Environment) -> f64 {
    let kibibytes = |program: &Child| {
        let status = std::fs::read_to_string(format!("/proc/{}/status", program.id())).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
        line.split_whitespace().next()?.parse::<f64>().ok()
    };
    environment.programs.iter().map(kibibytes).sum::<Option<f64>>().expect("they run") / 1024.0
}

fn measure(assets: &Path) -> Vec<f64> {
    runtime().block_on(async {
        let start = Instant::now();
        // Without a default route, kube-apiserver finds no address of its own.
        let flags = ["--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"];
        let environment = Environment::start(assets, &flags).await;
        let (ready, idle) = (start.elapsed().as_secs_f64() * 1000.0, mebibytes(&environment));
        let rates = load::measure(&environment.admin).await;
        [[ready, idle, mebibytes(&environment)], rates].concat()
    })
}

fn main() {
    let versions =
        ["kube-apiserver", "etcd"].map(|name| Command::new(name).arg("--version").output());
    let [Ok(apiserver), Ok(etcd)] = versions else {
        return println!("SKIPPED: kube-apiserver or etcd is not installed");
    };
    for version in [apiserver, etcd] {
        println!("{}", String::from_utf8_lossy(&version.stdout).lines().next().unwrap_or_default());
    }
    let rounds = std::env::args().find_map(|it| it.strip_prefix("--rounds=")?.parse().ok());
    let cache = tempfile::tempdir().expect("a folder");
    let own = environment::assets(cache.path(), &[]);
    let rounds: Vec<_> =
        (0..rounds.unwrap_or(5).max(1)).map(|_| [Path::new(""), &own].map(measure)).collect();
    println!("{:<16} {:>14} {:>14} {:>13}", "", "kube-apiserver", "mini-apiserver", "times better");
    for (row, name) in COSTS.into_iter().chain(RATES).enumerate() {
        let [real, own] = [0, 1].map(|side| median(rounds.iter().map(|round| round[side][row])));
        let ratio = if row < COSTS.len() { real / own } else { own / real };
        println!("{name:<16} {real:>14.0} {own:>14.0} {ratio:>13.1}");
    }
}
