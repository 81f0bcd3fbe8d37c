//! An accepted finding passes in every form of its test, keeps its reason, and hides no other.

use std::path::PathBuf;

use anatomy::internal::Rounds;
use anatomy::{Manifests, OperatorTest};
use kube::Client;

use crate::findings::{TIMEOUT, careless, create, marks_errors, named};
use crate::{maps, pause};

/// A file of accepted findings.
struct File(tempfile::TempDir);

impl File {
    fn empty() -> Self {
        File(tempfile::tempdir().expect("a folder"))
    }

    /// Accepts the findings of a test, each with the reason `known`.
    fn of(test: OperatorTest) -> Self {
        let file = File::empty();
        test.accepted_file(file.path()).accept().test();
        let text = file.text().replace(r#"reason = """#, r#"reason = "known""#);
        std::fs::write(file.path(), text).expect("a file");
        file
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("accepted.toml")
    }

    fn text(&self) -> String {
        std::fs::read_to_string(self.path()).expect("a file")
    }

    fn reasons(&self) -> Vec<String> {
        let text = self.text();
        let reasons = text.lines().filter_map(|it| it.strip_prefix("reason = "));
        reasons.map(|it| it.trim_matches('"').to_owned()).collect()
    }
}

/// Keeps `a` and `b` while `users` exists. After a restart it never deletes `a`, and with `loses_b` never creates `b`.
fn forgetful(loses_b: bool) -> OperatorTest {
    let run = move |client: Client| async move {
        let maps = maps(client.clone());
        while maps.get_opt("users").await?.is_none() {
            pause(10).await;
        }
        let is_first = create(&client, named("a")).await.is_ok();
        if is_first || !loses_b {
            create(&client, named("b")).await?;
        }
        while maps.get_opt("users").await?.is_some() {
            pause(10).await;
        }
        for name in ["b", "a"].into_iter().take(1 + usize::from(is_first)) {
            let _ = maps.delete(name, &Default::default()).await;
        }
        std::future::pending::<kube::Result<()>>().await
    };
    let text = b"{apiVersion: v1, kind: ConfigMap, metadata: {name: users}}";
    let parent = || Manifests::parse("parent", text).expect("a manifest");
    let test = anatomy::operator(run).apply(parent()).delete(parent());
    test.timeout(TIMEOUT).faults(["kill"]).schedules(1)
}

#[test]
#[ignore = "slow"]
fn bug_before_a_deletion_is_found_beside_an_accepted_one_after_it() {
    let file = File::of(forgetful(false));
    let findings = forgetful(true).accepted_file(file.path()).findings();
    assert_eq!((findings.new.len(), findings.gone.len()), (1, 0), "{findings}");
    for part in [
        "also, without the deletion in step 2,",
        "accepts some of these differences, but not: configmaps/default/b is missing\n",
        "occurs with additional differences: configmaps/default/a should not exist\n",
    ] {
        assert!(findings.to_string().contains(part), "{findings}");
    }
    forgetful(true).accepted_file(file.path()).accept().test();
    assert_eq!(file.reasons(), ["known", ""]);
    forgetful(false).accepted_file(file.path()).accept().test();
    assert_eq!(file.reasons(), ["known"]);
}

#[test]
fn finding_that_occurs_only_in_part_keeps_its_reason() {
    let file = File::of(forgetful(true));
    let findings = forgetful(false).accepted_file(file.path()).accept().findings();
    assert!(findings.to_string().contains("occurs only in part"), "{findings}");
    assert_eq!(file.reasons(), ["known"]);
    assert!(!file.text().contains("b is missing"), "{}", file.text());
}

/// Creates `a` and `b` once, and a marker if both fail.
fn marks_two_errors() -> OperatorTest {
    let run = async |client: Client| {
        let results = [create(&client, named("a")).await, create(&client, named("b")).await];
        if results.iter().all(Result::is_err) {
            let _ = create(&client, named("marker")).await;
        }
        std::future::pending::<()>().await;
    };
    anatomy::operator(run).timeout(TIMEOUT).faults(["server-error"])
}

#[test]
#[ignore = "slow"]
fn bug_after_two_faults_is_found_although_each_alone_is_accepted() {
    let file = File::of(marks_two_errors().schedules(2));
    let test = || marks_two_errors().schedules(3).accepted_file(file.path());
    let failure = test().run().expect_err("the marker is new");
    assert_eq!(failure.faults().len(), 2, "{failure}");
    test().accept().test();
    test().test();
}

#[test]
fn run_goes_on_after_a_check_that_must_always_hold() {
    let test = ["one", "two"].into_iter().fold(marks_two_errors(), |test, name| {
        test.always(name, |objects| match objects.get("configmaps/default/marker") {
            Some(_) => Err("a marker"),
            None => Ok(()),
        })
    });
    let schedule = "server-error@POST configmaps/default/a, server-error@POST configmaps/default/b";
    let failure = test.try_replay(schedule).expect("a schedule").expect_err("a marker");
    assert_eq!(failure.check(), "one");
    for difference in ["the check `two` fails", "configmaps/default/a is missing"] {
        assert!(failure.differences().contains(&difference.to_owned()), "{failure}");
    }
}

#[test]
fn run_goes_on_after_a_missing_permission() {
    let run = async |client: Client| {
        if create(&client, named("a")).await.is_err() {
            let _ = maps(client.clone()).get("a").await;
            pause(5).await;
            let _ = maps(client).delete("a", &Default::default()).await;
        }
        std::future::pending::<()>().await;
    };
    let test = anatomy::operator(run).install("deploy/operator.yaml").timeout(TIMEOUT);
    let replayed = test.try_replay("server-error@POST configmaps/default/a").expect("a schedule");
    let expected = [
        "configmaps/default/a is missing",
        "permissions: DELETE configmaps/default/a",
        "permissions: GET configmaps/default/a",
    ];
    assert_eq!(replayed.expect_err("it may only create").differences(), expected);
}

#[test]
#[ignore = "slow"]
fn error_path_that_the_whole_test_has_accepted_passes_in_its_shards() {
    let file = File::empty();
    let coverage = marks_errors().accepted_file(file.path()).accept().coverage();
    let summary = coverage.expect("all are accepted").summary;
    assert!(
        summary.single + summary.pairs > 40,
        "follow-ups have displaced schedules of the shards"
    );
    assert!(file.text().contains("\"*, kill@POST configmaps/default/marker\""), "{}", file.text());
    for shard in [0, 1] {
        let test = marks_errors().accepted_file(file.path());
        let mut plan = test.plan().expect("no violation without faults");
        plan.retain(|index| index % 2 == shard);
        plan.search(1, |_, _| {}).expect("no new finding");
    }
}

#[test]
#[ignore = "slow"]
fn accepted_difference_after_another_fault_names_the_entry_and_counts_alone_as_new() {
    let file = File::of(careless().faults(["kill"]).schedules(1));
    let test = careless().faults(["kill", "lost-answer"]).accepted_file(file.path());
    let plan = test.plan().expect("no violation without faults");
    let mut schedules = plan.schedules().into_iter();
    let other = schedules.position(|it| it == "lost-answer@POST configmaps/default/a");
    let report = plan.run(other.expect("a schedule")).expect_err("another fault").to_string();
    let hint = "accepts the same differences after kill@POST configmaps/default/a\n  \
                if the cause is the same, add \"*@POST configmaps/default/a\" to";
    assert!(report.contains(hint), "{report}");

    let mut rounds = Rounds::new(&plan);
    rounds.run(1, |_| {});
    let (.., new) = rounds.progress();
    assert_eq!((new, rounds.finish(1).accepted.len()), (1, 1));
}
