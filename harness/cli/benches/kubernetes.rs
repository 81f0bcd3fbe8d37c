//! The cost of the real programs of Kubernetes: of a search with the Job controller, and of the smallest whole plane.
//!
//! It needs `kube-apiserver`, `kube-controller-manager` and `kube-scheduler` in one folder of the `PATH`.

#![expect(clippy::disallowed_methods, reason = "it samples the memory of real processes")]

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

const JOB: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/kubernetes/job.toml");
const SCHEDULES: u32 = 60;
const SMALLEST: &str = include_str!("smallest-plane.toml");
/// The unit of the times in /proc (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

fn read(path: String) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// Returns the CPU time of the children that have ended, in seconds.
fn cpu_time() -> f64 {
    let stat = read("/proc/self/stat".to_owned());
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(13).take(2);
    fields.map(|it| it.parse::<f64>().expect("a number")).sum::<f64>() / TICKS_PER_SECOND
}

/// Returns the resident memory of a process and its descendants, in MB.
fn memory(process: &str) -> f64 {
    let status = read(format!("/proc/{process}/status"));
    let own = status
        .lines()
        .find_map(|it| it.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse::<f64>().ok());
    let threads =
        std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let children: String =
        threads.map(|it| read(format!("{}/children", it.path().display()))).collect();
    own.unwrap_or(0.0) * 1024.0 / 1e6 + children.split_whitespace().map(memory).sum::<f64>()
}

/// Returns the CPU time and the most memory of a command.
fn measure(folder: &Path, arguments: &[&str]) -> (f64, f64) {
    let (before, mut most) = (cpu_time(), 0.0_f64);
    let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    command.args(arguments).env("ANATOMY_STATE", folder).stdout(Stdio::null());
    let mut child = command.spawn().expect("the program starts");
    while child.try_wait().expect("a child").is_none() {
        most = most.max(memory(&child.id().to_string()));
        std::thread::sleep(Duration::from_millis(100));
    }
    let status = child.wait().expect("a child");
    std::assert_matches!(status.code(), Some(0 | 1), "{arguments:?}: {status}");
    (cpu_time() - before, most)
}

fn main() {
    let (folder, path) =
        (tempfile::tempdir().expect("a folder"), std::env::var_os("PATH").unwrap_or_default());
    let programs = std::env::split_paths(&path).find(|it| it.join("kube-apiserver").is_file());
    let programs =
        format!("kubernetes={}", programs.expect("kube-apiserver is on the PATH").display());
    let search = |count: u32| {
        let options = ["--keep-going", "--jobs", "1", "--schedules", &count.to_string()];
        measure(folder.path(), &[&["test", "--config", JOB], &options[..]].concat()).0
    };
    let idle = |length| {
        let file = folder.path().join("smallest.toml");
        std::fs::write(&file, SMALLEST.replace("60s", length)).expect("a file");
        measure(
            folder.path(),
            &["run", file.to_str().expect("a path in UTF-8"), "--program", &programs],
        )
    };
    let (preparation, whole) = (search(0), search(SCHEDULES));
    let ((short, _), (long, most)) = (idle("1s"), idle("301s"));
    println!("| real programs | figure |\n|---|---|");
    println!("| the Job controller: CPU time of the runs without faults | {preparation:.1} s |");
    println!(
        "| its schedules in a CPU minute | {:.0} |",
        f64::from(SCHEDULES) * 60.0 / (whole - preparation)
    );
    println!("| the smallest plane: CPU time until the first act | {short:.1} s |");
    println!("| CPU time of an idle minute | {:.1} s |", (long - short) / 5.0);
    println!("| resident memory of all processes | {most:.0} MB |");
}
