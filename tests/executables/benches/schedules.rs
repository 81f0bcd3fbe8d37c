//! Measures the schedules of a minute for each example operator, on all cores, and the memory of the test itself.
//!
//! `cargo bench -p example-executables -- [SCHEDULES]`, with the programs of `.ci/executables` on the `PATH`.

#[path = "../tests/it/programs.rs"]
mod programs;

use std::time::Instant;

use anatomy::OperatorTest;

const SCHEDULES: usize = 200;

fn main() {
    let schedules = std::env::args().find_map(|word| word.parse().ok()).unwrap_or(SCHEDULES);
    let jobs = std::thread::available_parallelism().map_or(1, usize::from);
    println!(
        "{jobs} jobs\n{:<34}{:>10}{:>20}{:>26}",
        "operator", "schedules", "schedules a minute", "runs without faults, s"
    );
    if test_support::requires("widgets-go") {
        measure("Go, with leader election", programs::go(&[]).schedules(schedules), jobs);
    }
    if test_support::requires("kopf") {
        // kopf itself does not start while an API group fails, and gives up if its resource or its group does.
        let bugs = ["broken-group", "resource-outage", "group-outage"];
        let kopf = programs::kopf("fixed.py").without_faults(bugs);
        measure("kopf", kopf.schedules(schedules.div_ceil(4)), jobs);
    }
    measure("kube-rs", programs::rust(&[]).schedules(schedules), jobs);
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
    let peak =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    let peak: usize = peak.and_then(|it| it.parse().ok()).expect("a number of KiB");
    println!("peak memory without the programs: {} MiB for each job", peak / 1024 / jobs);
}

#[expect(clippy::disallowed_methods, reason = "measures the test, not a run")]
fn measure(name: &str, test: OperatorTest, jobs: usize) {
    let start = Instant::now();
    let plan = test.plan().expect("the operator is correct");
    let (planning, start) = (start.elapsed().as_secs_f64(), Instant::now());
    plan.search(jobs, |_, _| {}).expect("the operator is correct");
    let count = plan.schedules().len();
    let rate = count as f64 / start.elapsed().as_secs_f64() * 60.0;
    println!("{name:<34}{count:>10}{rate:>20.0}{planning:>26.1}");
}
