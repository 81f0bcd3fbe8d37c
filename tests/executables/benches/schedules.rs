//! Measures the schedules of a minute for each example operator, on all cores, and the memory of the test itself.
//! It also measures how many fields `mutate` covers in a CPU minute.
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
        "operator", "schedules", "schedules a minute", "baseline runs, s"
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
    if test_support::requires("widgets-go") {
        measure_spec_changes();
    }
}

/// Returns the CPU time of this process and its finished children.
fn cpu_minutes() -> f64 {
    const TICKS_PER_MINUTE: f64 = 6000.0;
    let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux");
    let (_, fields) = stat.rsplit_once(')').expect("the end of the name");
    let times = fields.split_whitespace().skip(11).take(4);
    times.map(|it| it.parse::<f64>().expect("a number")).sum::<f64>() / TICKS_PER_MINUTE
}

fn measure_spec_changes() {
    let start = cpu_minutes();
    let test = anatomy::executable("widgets-go")
        .install_manifests(programs::manifests("crd-many-fields"))
        .install_manifests(programs::manifests("rbac"))
        .apply(programs::manifests("blue"));
    let changes = test.mutate().coverage().expect("the operator is correct").changes;
    let (fields, minutes) = (changes.fields.len(), cpu_minutes() - start);
    println!(
        "Go, {} spec changes of {fields} fields: {:.0} fields per CPU minute, including the baseline",
        changes.executed,
        fields as f64 / minutes
    );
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
