//! Every case with a known answer, in one table. The figures are the missed bugs, the false alarms, and the runs until
//! each bug is found.
//!
//! `cargo test` runs the small cases with a few schedules. This command runs all of them with sixty, or those whose
//! names contain another word than `all`:
//!
//! ```text
//! ANATOMY_CASES=all cargo test -p example-operators known_cases -- --include-ignored --nocapture
//! ```

use std::time::Duration;

use anatomy::{Executable, Image, Manifests, OperatorTest, operator};
use example_operators::credentials::OnError;
use example_operators::databases::Database;
use example_operators::public_bugs::*;
use example_operators::sound::{children, replicas, timers, values};
use example_operators::{deployments, shards};
use kube::CustomResourceExt;
use serde_json::{Value, json};

use crate::public_bugs::{change_shards, create_and_delete_user, enlarge_volume, with_successor};
use crate::public_reports::{create_and_delete, with_cloud};
use crate::{create_database, create_parent, credentials, findings, with_database};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../executables");
/// The number of schedules that a pull request can afford, and the number within which each bug should be found.
const SCHEDULES: usize = 60;
const SCHEDULES_TO_BUG_MAX: usize = 30;
/// The number of schedules of a small case in `cargo test`.
const FEW: usize = 2;

struct Case {
    name: String,
    test: OperatorTest,
    /// A part of the report of each bug. A correct operator has none.
    bugs: Vec<&'static str>,
    /// The faults that a small case is about. `cargo test` injects only these.
    faults: &'static [&'static str],
}

#[derive(Default)]
struct Table(Vec<Case>);

impl Table {
    fn add(&mut self, name: &str, test: OperatorTest, bugs: &[&'static str]) {
        self.0.push(Case { name: name.to_owned(), test, bugs: bugs.to_vec(), faults: &[] });
    }

    /// Adds a faulty operator and its fixed version.
    fn pair(&mut self, name: &str, [faulty, fixed]: [OperatorTest; 2], bug: &'static str) {
        self.add(name, faulty, &[bug]);
        self.add(&format!("{name}, fixed"), fixed, &[]);
    }

    /// Marks a case as small: the last one with 1, and the one before it with 2.
    fn small(&mut self, back: usize, faults: &'static [&'static str]) {
        let index = self.0.len() - back;
        self.0[index].faults = faults;
    }
}

fn parent(name: &'static str, data: Value) -> impl Fn(OperatorTest) -> OperatorTest {
    move |test| {
        let data = data.clone();
        test.workload(move |client| create_parent(client, name, data.clone()))
    }
}

/// The operators of this package.
fn add_functions(table: &mut Table) {
    macro_rules! both {
        ($module:ident) => {
            [operator($module::faulty), operator($module::fixed)]
        };
    }
    let plain = |name| parent(name, json!({}));
    let shards = [operator(shards::run_faulty), operator(shards::run)];
    table.pair(
        "shards",
        shards.map(parent("shards", json!({ "shards": "3" }))),
        "users-0 is missing",
    );
    table.pair(
        "endless writes",
        both!(endless_writes).map(plain("endless-writes")),
        "10 times a second",
    );
    table.pair("paid twice", both!(paid_twice).map(plain("paid-twice")), "addon-* (2) should not");
    table.small(2, &["kill"]);
    table.small(1, &["kill"]);
    let growth =
        both!(volume_growth).map(|it| it.crd(Database::crd()).nodes(1).workload(enlarge_volume));
    table.pair("volume growth", growth, r#"expected "20Gi""#);
    let ignored = both!(ignored_error).map(|it| it.workload(create_and_delete_user));
    table.pair("ignored error", ignored, "users-account should not exist");
    let copies =
        both!(foreign_owner).map(parent("foreign-owner", json!({ "key": "secret" }))).map(|it| {
            it.check_objects("a copy", |all| {
                all.get("configmaps/kube-public/users-copy").map(drop).ok_or("none")
            })
        });
    table.pair("foreign owner", copies, "a copy");
    let waits = both!(endless_wait).map(parent("endless-wait", json!({ "shards": "2" })));
    table.pair(
        "endless wait",
        waits.map(|it| it.faults(["dropped-connections"])),
        "users-1 is missing",
    );
    table.pair("successor", both!(successor).map(with_successor), "deletions: 1, expected: 0");
    let leaders = both!(former_leader).map(|it| it.replicas(2).workload(change_shards));
    table.pair("former leader", leaders, "a replica writes after losing its lease");
    let orphans = [with_cloud(orphaned_server::faulty), with_cloud(orphaned_server::fixed)];
    table.pair(
        "orphaned server",
        orphans.map(|it| it.workload(create_and_delete)),
        "expected nothing",
    );
    let creates = [with_cloud(repeated_create::faulty), with_cloud(repeated_create::fixed)];
    table.pair("repeated create", creates, "server-2");
    table.pair(
        "late event",
        both!(late_event).map(|it| with_database(it).nodes(1)),
        ".status.pods is 0",
    );
    table.pair("blocked start", both!(blocked_start).map(with_database), "users is missing");
    let two = |it| with_database(it).nodes(2).workload(|client| create_database(client, 2));
    table.pair("surplus pods", both!(surplus_pods).map(two), "users-*: deletions:");
    let deletions = both!(missed_deletion).map(|it| with_database(it).workload(create_and_delete));
    table.pair("missed deletion", deletions, "users should not exist");
    let passwords = [OnError::Generate, OnError::Retry].map(credentials::test);
    table.pair("new password", passwords, ".data.password changes");
    table.add("empty size", credentials::test(OnError::Empty), &[".data.size changes"]);
    table.add("marker of an error", findings::marks_errors(), &["marker should not exist"]);
    table.add("pods", plain("deployments")(operator(deployments::run).nodes(2)), &[]);
    table.add("report", plain("report")(operator(values::report)), &[]);
    table.add("term", operator(values::term), &[]);
    table.add("heartbeat", operator(timers::heartbeat), &[]);
    table.add("surplus child", plain("surplus")(operator(children::surplus)), &[]);
    table.add("agreement", operator(replicas::agree).replicas(2), &[]);
}

fn manifests(name: &str) -> Manifests {
    Manifests::read(format!("{FOLDER}/{name}.yaml")).expect("a manifest")
}

fn python(line: &str) -> Executable {
    let words = ["python3", "-B"].into_iter().chain(line.split(' '));
    Executable::new(Vec::from_iter(words)).directory(format!("{FOLDER}/python"))
}

/// Returns the test of a Python program with these steps.
fn program(line: &str, steps: &[&str]) -> OperatorTest {
    let test = anatomy::executable(python(line)).install_manifests(manifests("manifests/farms"));
    let steps = steps.iter().map(|step| manifests(&format!("manifests/{step}")));
    steps.fold(test.timeout(Duration::from_secs(60)), OperatorTest::apply)
}

/// The programs that repeat what production operators have shown.
fn add_programs(table: &mut Table) {
    let both = |file: &str, steps: &[&str]| {
        [" --faulty", ""].map(|it| program(&format!("{file}{it}"), steps))
    };
    let (one, two) = (&["farm-1"][..], &["farm-1", "farm-2"][..]);
    table.pair("error at the only write", both("reads_first.py", &[]), "child is missing");
    table.pair(
        "racy phase",
        both("races.py", one),
        r#".status.phase is "Pending" if requests are slow"#,
    );
    let addresses = both("assigns_addresses.py", &["services-1", "services-2"]);
    table.pair("stolen address", addresses, "had assigned to an existing object");
    table.pair(
        "missed restart",
        both("restarts_pod.py", two),
        "db is not deleted after USER-PATCH",
    );
    table.small(2, &["downtime"]);
    let elections = both("elects.py", &[]).map(|it| it.nodes(2).faults(["evicted-pod"]));
    table.pair("two leaders", elections, r#"role is "leader", expected "follower""#);
    table.add("harm of a delay", program("notes_delay.py --faulty", &[]), &[r#"level is "low""#]);
    table.add("note of a delay", program("notes_delay.py", &[]).faults(["server-error"]), &[]);
    table.small(1, &["server-error"]);
    table.add(
        "numbered revision",
        program("numbers_revisions.py", two).faults(["downtime", "pause"]),
        &[],
    );
    table.add("copied annotations", program("copies_annotations.py", one).nodes(1), &[]);
    table.small(1, &["conflict"]);
    let webhook =
        program("reviews.py", one).install_manifests(manifests("manifests/farms-webhook"));
    table.add("webhook that reads", webhook, &[]);
    table.small(1, &["server-error"]);
    let crashes = [vec!["false"], vec!["sleep", "100000"]].map(|db| {
        let test = anatomy::deployed([
            Image::named("operator", python("runs_pod.py")),
            Image::named("db", db),
        ]);
        test.install_manifests(manifests("pods/administrator")).timeout(Duration::from_secs(60))
    });
    table.pair("crashing pod", crashes, "exited with status 1");
}

/// Failovers, history and free choices.
fn add_judgements(table: &mut Table) {
    let both = |file: &str, steps: &[&str]| {
        [" --faulty", ""].map(|it| program(&format!("{file}{it}"), steps))
    };
    let (one, two) = (&["farm-1"][..], &["farm-1", "farm-2"][..]);
    let slow = both("fails_over.py", one).map(|it| it.nodes(3).faults(["lost-node"]));
    table.pair("slow failover", slow, "although a replica is ready");
    let numbered = both("replaces_member.py", one).map(|it| it.nodes(3).faults(["evicted-pod"]));
    table.pair("numbered failover", numbered, "db-3 should not exist");
    let named = both("named_members.py", one).map(|it| it.nodes(3).faults(["evicted-pod"]));
    table.pair("named members", named, r#"role is "primary", expected "replica""#);
    table.pair("stale config", both("renders_config.py", two), "the baseline is stale");
    table.add(
        "kept revision",
        program("keeps_revisions.py", two).faults(["downtime", "pause"]),
        &[],
    );
    table.small(1, &["downtime"]);
    let many = program("never_retries.py", one).faults(["server-error"]).keep_going();
    table.add("one bug in four children", many, &["those also show: configmaps/default/copy-"]);
    table.add(
        "elected member",
        program("reports_leader.py", one).faults(["kill", "downtime"]),
        &[],
    );
    let services = program("first_come.py", &["services-1", "services-2"]);
    table.add("first come", services.faults(["downtime"]), &[]);
}

/// Three weaknesses of the framework kopf itself.
fn add_kopf(table: &mut Table) {
    let file = format!("{FOLDER}/kopf/finalized.py");
    let test = anatomy::executable(["kopf", "run", "--all-namespaces", "--standalone", &file]);
    let test =
        test.install_manifests(manifests("manifests/crd")).apply(manifests("manifests/blue"));
    let bugs = ["lost-answer@PATCH widgets", "resource-outage@PATCH widgets", "broken-group@"];
    table.add("kopf", test.timeout(Duration::from_mins(2)), &bugs);
}

#[test]
#[ignore = "slow"]
fn known_cases_have_no_missed_bug_and_no_false_alarm() {
    let (mut table, wanted) = (Table::default(), std::env::var("ANATOMY_CASES").ok());
    add_functions(&mut table);
    let probe = anatomy::deployed([Image::named("any", ["true"])]).check_images();
    if test_support::requires("python3") && test_support::is_available("containers", &probe) {
        add_programs(&mut table);
        add_judgements(&mut table);
        if wanted.is_some() && test_support::requires("kopf") {
            add_kopf(&mut table);
        }
    }
    let (mut missed, mut alarms, mut late) = (0, 0, 0);
    println!("{:<32}{:>16}{:>14}", "case", "run of each bug", "false alarms");
    for Case { name, test, bugs, faults } in table.0 {
        let test = match &wanted {
            Some(word) if word == "all" || name.contains(word) => test.schedules(SCHEDULES),
            None if !faults.is_empty() => test.faults(faults.iter().copied()).schedules(FEW),
            _ => continue,
        };
        let found = if bugs.len() == 1 { test } else { test.keep_going() }.findings().new;
        let shows = |it: &anatomy::Failure, bug: &str| {
            format!("{it}{:?}", it.other_schedules()).contains(bug)
        };
        let runs = Vec::from_iter(
            bugs.iter().map(|bug| Some(found.iter().find(|it| shows(it, bug))?.runs())),
        );
        let wrong =
            Vec::from_iter(found.iter().filter(|it| !bugs.iter().any(|bug| shows(it, bug))));
        let texts = Vec::from_iter(
            runs.iter().map(|it| it.map_or("missed".to_owned(), |it| it.to_string())),
        );
        println!("{name:<32}{:>16}{:>14}", texts.join(", "), wrong.len());
        wrong.iter().for_each(|failure| println!("{failure}"));
        missed += runs.iter().filter(|it| it.is_none()).count();
        // The runs without faults count as two.
        late += runs.iter().flatten().filter(|it| **it > SCHEDULES_TO_BUG_MAX + 2).count();
        alarms += wrong.len();
    }
    println!(
        "missed bugs: {missed}, false alarms: {alarms}, bugs after schedule {SCHEDULES_TO_BUG_MAX}: {late}"
    );
    assert_eq!((missed, alarms, late), (0, 0, 0));
}
