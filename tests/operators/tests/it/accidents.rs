//! A test does not pass by accident, and a remedy accepts exactly its difference.

use std::process::Command;

use anatomy::{Manifests, OperatorTest, Remedy};
use example_operators::databases::api;
use example_operators::public_bugs::{endless_writes, paid_twice};
use example_operators::{pages, shards};
use futures_util::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Client, Resource, ResourceExt};
use serde_json::json;

use crate::{assert_fails, create_database, create_parent};

#[test]
fn operator_that_panics_exits_or_sends_nothing_fails() {
    async fn panics(_: Client) {
        panic!("no kubeconfig");
    }
    let failure = assert_fails(anatomy::operator(panics), &["no kubeconfig", "`anatomy test`"]);
    assert_eq!(failure.title(), "the program panics in the baseline run");
    let exits = |client| async move { api::<ConfigMap>(&client).get("settings").await.map(drop) };
    assert_fails(anatomy::operator(exits), &["the program exits in the baseline run", "not found"]);
    let silent = anatomy::operator(|_| std::future::pending::<()>());
    assert_fails(silent, &["sends no request", r#".skip_check("requests")"#]);
}

#[test]
fn faults_that_fit_nowhere_fail_the_test() {
    let test = anatomy::operator(shards::run).faults(["expired-lease"]);
    assert_eq!(assert_fails(test, &["nothing was tested"]).check(), "effects");
}

#[test]
fn conflict_lets_the_patch_of_a_finalizer_fail() {
    let page = "{apiVersion: example.com/v1, kind: Page, metadata: {name: a}, spec: {title: A}}";
    let page = || Manifests::parse("page", page.as_bytes()).expect("a manifest");
    let test = anatomy::operator(pages::run).apply(page()).delete(page()).faults(["conflict"]);
    let coverage =
        test.crd(<pages::Page as kube::CustomResourceExt>::crd()).coverage().expect("no violation");
    assert_eq!((coverage.faults["conflict"], coverage.without_effect), (1, 0));
}

#[test]
fn deletion_at_the_end_of_the_workload_hides_no_lost_work() {
    /// Makes one attempt to create the child of each parent.
    async fn careless(client: Client) {
        let maps = api::<ConfigMap>(&client);
        let parents = watcher(maps.clone(), Default::default()).applied_objects();
        let create = async |parent: Result<ConfigMap, _>| {
            let Some(parent) = parent.ok().filter(|it| it.name_any() == "a") else { return };
            let mut child = ConfigMap::default();
            child.metadata.name = Some("child".to_owned());
            child.owner_references_mut().extend(parent.owner_ref(&()));
            let _ = maps.create(&Default::default(), &child).await;
        };
        parents.for_each(create).await;
    }
    let exported =
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, uid: u, resourceVersion: '9'}}";
    let parent = || Manifests::parse("parent", exported.as_bytes()).expect("a manifest");
    let test =
        anatomy::operator(careless).apply(parent()).delete(parent()).faults(["server-error"]);
    assert_fails(test, &["configmaps/default/child is missing", "before the deletion in step 2"]);
}

fn three_shards() -> OperatorTest {
    anatomy::operator(shards::run)
        .workload(|client| create_parent(client, "shards", json!({ "shards": "3" })))
}

#[test]
fn replay_fails_unless_each_fault_is_injected_and_one_has_an_effect() {
    let real = "kill@PATCH configmaps/default/users-0";
    let absent = "kill@POST secrets/default/a";
    let never = "was not injected: no request or event matched it";
    let part = "only a part of the schedule was tested";
    // This operator has no webhooks.
    let idle = "webhook-outage@PATCH configmaps/default/users-0";
    for (schedule, title) in [
        (absent.to_owned(), format!("nothing was tested: `{absent}` {never}")),
        (format!("{real}#99"), format!("nothing was tested: `{real}#99` {never}")),
        (format!("{real}, {absent}"), format!("{part}: `{absent}` {never}")),
        (format!("{real}, {real}"), format!("{part}: `{real}` {never}")),
        (idle.to_owned(), format!("nothing was tested: `{idle}` had no effect")),
    ] {
        let replayed = three_shards().try_replay(&schedule).expect("a schedule");
        let failure = replayed.expect_err(&schedule);
        assert_eq!((failure.check(), failure.title()), ("effects", &*title));
        assert_eq!(failure.schedule(), schedule);
        assert!(!failure.to_string().contains("ANATOMY_ACCEPT"), "{failure}");
    }
    three_shards().replay(real);
    let unchecked = three_shards().skip_check("effects").try_replay(absent).expect("a schedule");
    let failure = unchecked.expect_err("no setting lets it pass");
    assert_eq!(failure.title(), format!("nothing was tested: `{absent}` {never}"));
    assert!(failure.remedies().is_empty(), "{failure}");
}

#[test]
fn search_without_a_schedule_fails_unless_its_budget_is_zero() {
    let test = three_shards().schedules(2);
    let mut plan = test.plan().expect("a baseline");
    let failure = plan.conclude([]).expect_err("no run");
    assert_eq!(failure.title(), "nothing was tested: no schedule was executed");
    plan.retain(|index| index % 3 == 2);
    for failure in [plan.search(1, |_, _| {}), plan.conclude([])].map(Result::unwrap_err) {
        assert_eq!(failure.check(), "host");
        assert!(
            failure.title().contains("shard is empty, because the test has only 2"),
            "{failure}"
        );
    }
    three_shards().schedules(0).run().expect("only the baseline");
}

#[test]
fn missing_definition_is_named() {
    let test = anatomy::operator(shards::run).workload(|client| create_database(client, 1));
    assert_fails(
        test,
        &["the workload failed", "CustomResourceDefinition databases.example.com is not installed"],
    );
    let watches = |client| async move {
        let pages = watcher(api::<pages::Page>(&client), Default::default());
        pages.default_backoff().for_each(async |_| {}).await;
    };
    assert_fails(
        anatomy::operator(watches),
        &["gets status 404", "CustomResourceDefinition pages.example.com is not installed"],
    );
}

#[test]
#[ignore = "slow"]
fn remedy_of_a_failure_accepts_the_run() {
    let test = || {
        anatomy::operator(paid_twice::faulty)
            .workload(|client| create_parent(client, "paid-twice", json!({})))
    };
    let failure = assert_fails(test(), &[]);
    let [Remedy::Ignore(pattern)] = failure.remedies() else { panic!("{failure}") };
    // The pattern would hide all that the operator makes, so the report proposes only this finding.
    let accept =
        format!("  ANATOMY_ACCEPT=1 ANATOMY_SCHEDULE='{}' cargo test ", failure.schedule());
    assert!(failure.to_string().lines().last().unwrap().starts_with(&accept), "{failure}");
    test().ignore(pattern).replay(&failure.schedule());
    test().skip_check("end-state").replay(&failure.schedule());
}

#[test]
fn changed_child_is_a_fault_only_on_request() {
    let create = |client| create_parent(client, "endless-writes", json!({}));
    let test = || anatomy::operator(endless_writes::fixed).workload(create);
    assert!(
        test()
            .plan()
            .expect("no violation")
            .schedules()
            .iter()
            .all(|it| !it.contains("changed-child"))
    );
    let coverage =
        test().faults(["changed-child"]).schedules(1).coverage().expect("it is repaired");
    assert_eq!(coverage.faults["changed-child"], 1);
}

#[test]
fn process_exit_ends_the_test_with_its_reason() {
    const IS_CHILD: &str = "ANATOMY_CALLS_EXIT";
    async fn exits(_: Client) {
        std::process::exit(0);
    }
    if std::env::var_os(IS_CHILD).is_some() {
        return anatomy::operator(exits).test();
    }
    let name = std::thread::current().name().expect("the name of the test").to_owned();
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    let output = command
        .args([&name, "--include-ignored", "--exact"])
        .env(IS_CHILD, "yes")
        .output()
        .expect("this program starts again");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("calls `process::exit(0)`") && text.contains("`anatomy test`"), "{text}");
    assert_eq!(output.status.code(), Some(101));
}
