//! A search groups its findings, follows error paths, keeps its results, and accuses no correct operator.

use std::collections::BTreeSet;
use std::time::Duration;

use anatomy::{Manifests, OperatorTest, Remedy};
use example_operators::databases::Database;
use example_operators::public_bugs::{paid_twice, successor};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, CustomResourceExt, Resource};
use serde_json::{Value, from_value, json};

use crate::{assert_fails, create_parent, maps, pause};

pub const TIMEOUT: Duration = Duration::from_secs(60);

pub async fn create(client: &Client, map: Value) -> kube::Result<()> {
    let map: ConfigMap = from_value(map).expect("a ConfigMap");
    maps(client.clone()).create(&Default::default(), &map).await.map(drop)
}

pub fn named(name: &str) -> Value {
    json!({ "metadata": { "name": name } })
}

/// Creates three objects, and gives up after an error.
pub fn careless() -> OperatorTest {
    let run = async |client: Client| {
        for name in ["a", "b", "c"] {
            if create(&client, named(name)).await.is_err() {
                break;
            }
        }
        std::future::pending::<()>().await;
    };
    anatomy::operator(run).timeout(TIMEOUT).faults(["kill", "server-error"]).schedules(6)
}

#[test]
#[ignore = "slow"]
fn runs_with_the_same_cause_are_one_finding() {
    let findings = careless().keep_going().findings();
    let [only] = &findings.new[..] else { panic!("{findings}") };
    let post = |fault: &str, name: &str| format!("{fault}@POST configmaps/default/{name}");
    assert_eq!((only.differences().len(), only.schedule()), (2, post("kill", "a")));
    let others =
        [("server-error", "b"), ("kill", "b"), ("server-error", "c"), ("server-error", "a")];
    assert_eq!(only.other_schedules(), others.map(|(fault, name)| post(fault, name)));
    let further = "those also show: configmaps/default/a is missing\n";
    for part in ["a violation in 5 of 7 runs", "also found by 4 other schedules", further] {
        assert!(findings.to_string().contains(part), "{findings}");
    }
    let first = careless().findings();
    assert_eq!(Vec::from_iter(first.new.iter().map(|it| it.schedule())), [post("kill", "a")]);
    assert!(first.to_string().contains("ANATOMY_KEEP_GOING=1 to find more"), "{first}");
}

#[test]
#[ignore = "slow"]
fn tests_share_a_file_of_accepted_findings_and_remove_only_their_own() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("accepted.toml");
    let entries = || std::fs::read_to_string(&path).expect("a file").matches("[[finding]]").count();
    let paid = |test: OperatorTest| {
        let test = test.workload(|client| create_parent(client, "paid-twice", json!({})));
        test.timeout(TIMEOUT).schedules(1).name("paid").accepted_file(&path)
    };
    careless().accepted_file(&path).accept().test();
    paid(anatomy::operator(paid_twice::faulty)).accept().test();
    assert_eq!(entries(), 2);
    assert_eq!(careless().accepted_file(&path).coverage().expect("all are accepted").failed, 5);
    let renamed = careless().accepted_file(&path).name("renamed").findings();
    assert_eq!(renamed.new.len(), 1);
    assert!(renamed.notes[0].ends_with(r#"has 2 findings, but none for the test "renamed""#));
    let blocked = careless().cache(&path).run().expect_err("a file is no folder");
    assert_eq!(blocked.to_string().trim_end(), blocked.title());
    let fixed = paid(anatomy::operator(paid_twice::fixed)).accept().findings();
    assert_eq!(fixed.gone, ["configmaps/kube-public/addon-* should not exist"]);
    assert_eq!(entries(), 1);
}

/// After an error it creates a marker, and removes that when it has succeeded. A kill in between leaves the marker.
pub fn marks_errors() -> OperatorTest {
    async fn run(client: Client) {
        let (maps, mut is_marked) = (maps(client.clone()), false);
        loop {
            match maps.get_opt("a").await {
                Ok(Some(_)) if !is_marked => pause(10).await,
                Ok(Some(_)) => {
                    let _ = maps.delete("marker", &Default::default()).await;
                    is_marked = !matches!(maps.get_opt("marker").await, Ok(None));
                }
                _ if create(&client, named("a")).await.is_ok() => {}
                _ => {
                    is_marked = true;
                    let _ = create(&client, named("marker")).await;
                    pause(5).await;
                }
            }
        }
    }
    let test = anatomy::operator(run);
    let faults = ["kill", "server-error", "forbidden", "unauthorized", "lost-answer"];
    test.timeout(TIMEOUT).faults(faults).schedules(40)
}

#[test]
#[ignore = "slow"]
fn error_path_is_struck_whatever_the_jobs_and_by_one_of_the_shards() {
    let search = |jobs, shard: Option<usize>| {
        let test = marks_errors();
        let mut plan = test.plan().expect("no violation without faults");
        plan.retain(|index| shard.is_none_or(|shard| index % 2 == shard));
        plan.search(jobs, |_, _| {}).err().map(|failure| failure.schedule())
    };
    let schedule = search(1, None).expect("the marker stays");
    assert!(schedule.ends_with(", kill@POST configmaps/default/marker"), "{schedule}");
    assert_eq!(search(3, None).as_ref(), Some(&schedule));
    assert!([0, 1].into_iter().any(|shard| search(1, Some(shard)).as_ref() == Some(&schedule)));
}

#[test]
fn cache_is_used_only_while_the_run_without_faults_is_the_same() {
    let folder = tempfile::tempdir().expect("a folder");
    let notes = |delay: u64, schedules| {
        let run = move |client: Client| async move {
            while !matches!(maps(client.clone()).get_opt("a").await, Ok(Some(_))) {
                pause(delay).await;
                let _ = create(&client, named("a")).await;
            }
            std::future::pending::<()>().await;
        };
        let findings = anatomy::operator(run)
            .timeout(TIMEOUT)
            .cache(folder.path())
            .schedules(schedules)
            .findings();
        assert_eq!(findings.coverage.expect("no violation").summary.single, schedules);
        findings.notes.concat()
    };
    assert_eq!(notes(1, 2), "");
    assert!(notes(1, 3).contains("the cached baseline and 2 passed schedules"));
    assert!(notes(2, 1).contains("the cache was reset"));
    assert!(notes(2, 3).contains("and 1 passed schedule;"));
}

#[test]
#[ignore = "slow"]
fn stale_cache_at_a_deletion_meets_the_successor_of_the_next_step() {
    let text = "{apiVersion: example.com/v1, kind: Database, metadata: {name: users}, spec: {replicas: 1, storage: 1Gi}}";
    let database = || Manifests::parse("database", text.as_bytes()).expect("a manifest");
    let test = |test: OperatorTest| {
        test.crd(Database::crd())
            .apply(database())
            .delete(database())
            .apply(database())
            .timeout(TIMEOUT)
    };
    let parts =
        ["stops after the user's DELETE databases/default/users", "deletions: 1, expected: 0"];
    let failure = assert_fails(test(anatomy::operator(successor::faulty)), &parts);
    let fixed = test(anatomy::operator(successor::fixed));
    for schedule in [&*failure.schedule(), "downtime@USER-DELETE databases/default/users"] {
        let timeline = fixed.try_replay(schedule).expect("a schedule").expect("it is fixed");
        assert!(timeline.contains("USER-DELETE databases/default/users  ← "), "{timeline}");
    }
}

#[test]
fn findings_are_reported_although_the_cache_fails() {
    let cache = tempfile::tempdir().expect("a directory");
    let test = careless().faults(["kill"]).schedules(3).keep_going().cache(cache.path());
    let plan = test.plan().expect("the baseline passes");
    let mut rounds = anatomy::internal::Rounds::new(&plan);
    cache.close().expect("the cache is removed");
    rounds.run(1, |_| {});
    let findings = rounds.finish(1);
    assert_eq!(Vec::from_iter(findings.new.iter().map(|it| it.check())), ["end-state", "host"]);
    for part in [
        "is killed after POST configmaps/default/a",
        "kill@POST configmaps/default/b",
        " as a cache: ",
    ] {
        assert!(findings.to_string().contains(part), "{findings}");
    }
}

/// Creates three objects, the last one 15 s after the second. After a restart, it first waits for `delay` seconds.
fn slow_after_restart(delay: u64) -> OperatorTest {
    let run = move |client: Client| async move {
        if create(&client, named("a")).await.is_err() {
            pause(delay).await;
        }
        create(&client, named("b")).await?;
        pause(15).await;
        create(&client, named("c")).await?;
        std::future::pending::<kube::Result<()>>().await
    };
    anatomy::operator(run).timeout(TIMEOUT).faults(["kill"]).schedules(1)
}

#[test]
fn state_just_before_the_limit_passes_and_work_at_the_limit_gets_a_longer_one() {
    // The limit is the timeout, two quiet times, and the 15 s of the run without faults.
    slow_after_restart(110).test();
    let failure = slow_after_restart(125).run().expect_err("`c` comes too late");
    assert_eq!(failure.remedies(), [Remedy::Timeout(Duration::from_mins(3))], "{failure}");
}

#[test]
fn configmap_as_lock_is_no_write_to_strike_or_to_show() {
    let run = async |client: Client| {
        for renewal in 0..u32::MAX {
            let annotations =
                json!({ "control-plane.alpha.kubernetes.io/leader": renewal.to_string() });
            let meta = json!({ "name": "lock", "annotations": annotations });
            let lock = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": meta });
            let (params, patch) = (PatchParams::apply("operator"), Patch::Apply(lock));
            let _ = maps(client.clone()).patch("lock", &params, &patch).await;
            if renewal == 0 && create(&client, named("a")).await.is_ok() {
                let _ = create(&client, named("b")).await;
            }
            pause(10).await;
        }
    };
    let failure = assert_fails(anatomy::operator(run).timeout(TIMEOUT), &["found in run 3"]);
    assert!(!failure.timeline(true).contains("lock"), "{failure}");
}

#[test]
fn later_deletion_makes_no_owner_and_no_random_value_the_first_difference() {
    let run = async |client: Client| {
        while maps(client.clone()).get_opt("users").await?.is_none() {
            pause(10).await;
        }
        let owners = [maps(client.clone()).get("users").await?.controller_owner_ref(&())];
        let key = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 1);
        for name in ["a", "b"] {
            let meta = json!({ "name": name, "ownerReferences": owners });
            let map = json!({ "metadata": meta, "data": { "key": format!("{key}x") } });
            if create(&client, map).await.is_err() {
                break;
            }
        }
        std::future::pending::<kube::Result<()>>().await
    };
    let text = b"{apiVersion: v1, kind: ConfigMap, metadata: {name: users}}";
    let parent = || Manifests::parse("parent", text).expect("a manifest");
    let test = anatomy::operator(run).apply(parent()).delete(parent()).timeout(TIMEOUT);
    assert_fails(test, &["never  POST configmaps/default/b → 201  ← first difference"]);
}

#[test]
fn step_waits_for_the_definition_and_the_namespace_that_a_late_operator_creates() {
    let run = async |client: Client| {
        while maps(client.clone()).get_opt("users").await?.is_none() {
            pause(5).await;
        }
        let definitions = Api::<CustomResourceDefinition>::all(client.clone());
        definitions.create(&Default::default(), &Database::crd()).await?;
        pause(5).await;
        let namespace: Namespace = from_value(named("tenant")).expect("a namespace");
        Api::all(client).create(&Default::default(), &namespace).await?;
        std::future::pending::<kube::Result<()>>().await
    };
    for object in [
        "{apiVersion: example.com/v1, kind: Database, metadata: {name: a}, spec: {replicas: 1, storage: 1Gi}}",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: tenant}}",
    ] {
        let [first, second] =
            ["{apiVersion: v1, kind: ConfigMap, metadata: {name: users}}", object]
                .map(|it| Manifests::parse("step", it.as_bytes()).expect("a manifest"));
        let test = anatomy::operator(run).apply(first).apply(second).timeout(TIMEOUT);
        let replayed = test.try_replay("downtime@USER-PATCH configmaps/default/users");
        let timeline = replayed.expect("a schedule").expect("the second step waits");
        assert!(timeline.contains("← downtime"), "{timeline}");
    }
}

#[test]
fn step_of_which_the_operator_has_only_rewritten_a_default_is_unseen() {
    async fn reconcile(client: &Client) -> kube::Result<()> {
        let (maps, params) = (maps(client.clone()), PatchParams::default());
        let wish = maps.get("wish").await?.data.unwrap_or_default();
        if wish["form"] == "raw" {
            let patch = Patch::Merge(json!({ "data": { "form": "canonical" } }));
            maps.patch("wish", &params, &patch).await?;
        }
        let mut wanted =
            json!({ "metadata": { "name": "child" }, "data": { "level": wish["level"] } });
        let Some(child) = maps.get_opt("child").await? else { return create(client, wanted).await };
        if child.data.unwrap_or_default()["level"] != wish["level"] {
            wanted["metadata"]["annotations"] = json!({ "changed": "yes" });
            maps.patch("child", &params, &Patch::Merge(wanted)).await?;
        }
        Ok(())
    }
    async fn run(client: Client) {
        loop {
            let _ = reconcile(&client).await;
            pause(10).await;
        }
    }
    let [first, second] = ["level: '1', form: raw", "level: '2', form: canonical"].map(|data| {
        let text = format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: wish}}, data: {{{data}}}}}"
        );
        Manifests::parse("wish", text.as_bytes()).expect("a manifest")
    });
    let test = anatomy::operator(run).apply(first).apply(second).timeout(TIMEOUT);
    let replayed = test.try_replay("downtime@PATCH configmaps/default/wish").expect("a schedule");
    let timeline = replayed.expect("only an annotation differs");
    assert!(timeline.contains("tolerated: the program never saw step 1"), "{timeline}");
}

#[test]
fn value_of_the_process_may_be_overwritten_unless_it_is_a_secret() {
    let test = |is_secret: bool| {
        let run = move |to: anatomy::Connections| async move {
            let key = format!(
                "{:016x}",
                std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 1)
            );
            let (client, params) = (to.kube_client(), PatchParams::apply("operator"));
            let kind = if is_secret { "Secret" } else { "ConfigMap" };
            let patch = Patch::Apply(
                json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": "a" }, "data": { "key": format!("key{key}x") } }),
            );
            match is_secret {
                true => Api::<Secret>::default_namespaced(client)
                    .patch("a", &params, &patch)
                    .await
                    .map(drop)?,
                false => maps(client).patch("a", &params, &patch).await.map(drop)?,
            }
            std::future::pending::<kube::Result<()>>().await
        };
        anatomy::operator_with(run).timeout(TIMEOUT).faults(["kill"]).schedules(1)
    };
    test(false).test();
    assert_eq!(
        assert_fails(test(true), &["secrets/default/a: .data.key changes"]).check(),
        "written-once"
    );
}

#[test]
fn id_that_each_process_draws_for_an_object_of_the_user_is_found() {
    let run = async |client: Client| {
        while maps(client.clone()).get_opt("users").await?.is_none() {
            pause(1).await;
        }
        let id = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 1);
        let parent = maps(client.clone()).get("users").await?;
        let owners = Vec::from_iter(parent.data.as_ref().and(parent.controller_owner_ref(&())));
        let meta = json!({ "name": "users-id", "ownerReferences": owners });
        let data = json!({ "id": format!("id{id}x") });
        let map =
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": data });
        maps(client).patch("users-id", &PatchParams::apply("operator"), &Patch::Apply(map)).await?;
        std::future::pending::<kube::Result<()>>().await
    };
    let parent = |more: &str| {
        let text =
            format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: users}}, {more}}}");
        Manifests::parse("parent", text.as_bytes()).expect("a manifest")
    };
    // Only a parent with data owns the id.
    let tests = [
        anatomy::operator(run).apply(parent("immutable: false")),
        anatomy::operator(run).install_manifests(parent("data: {a: b}")),
    ];
    for test in tests.map(|it| it.timeout(TIMEOUT).faults(["kill"]).schedules(3)) {
        assert_eq!(assert_fails(test, &["users-id: .data.id changes"]).check(), "written-once");
    }
}

#[test]
fn schedule_whose_controls_come_after_the_time_is_named_and_not_counted() {
    let run = async |client: Client| {
        let start = tokio::time::Instant::now();
        while create(&client, named("a")).await.is_err() {
            pause(3).await;
        }
        let data = json!({ "took": format!("{} s", start.elapsed().as_secs()) });
        while create(&client, json!({ "metadata": { "name": "b" }, "data": data })).await.is_err() {
            pause(3).await;
        }
        std::future::pending::<kube::Result<()>>().await
    };
    let test = anatomy::operator(run).timeout(TIMEOUT).faults(["server-error"]).schedules(2);
    let plan = test.plan().unwrap_or_else(|failure| panic!("{failure}"));
    let search = |in_time: usize| {
        let mut rounds = anatomy::internal::Rounds::new(&plan);
        for (number, task) in rounds.next_round().expect("a round").into_iter().enumerate() {
            // The first schedule strikes `a`, and needs a control. Its own run takes longer than a nanosecond.
            if number <= in_time {
                rounds.add(plan.try_task(task, (number == 0).then_some(Duration::from_nanos(1))));
            }
        }
        rounds.finish(1).to_string()
    };
    let text = search(0);
    assert!(text.contains("time ran out before the first verdict"), "{text}");
    let text = search(1);
    assert!(text.contains("`server-error@POST configmaps/default/a` is not counted"), "{text}");
    test.test();
}

/// Keeps one child, and gives each new one the next number.
fn numbers_its_child(first: u64) -> OperatorTest {
    async fn reconcile(client: &Client, first: u64) -> kube::Result<()> {
        let maps = maps(client.clone());
        let parent = maps.get("users").await?;
        let data = parent.data.clone().unwrap_or_default();
        let number = data.get("number").and_then(|it| it.parse::<u64>().ok());
        if let Some(number) = number
            && maps.get_opt(&format!("users-r{number}")).await?.is_some()
        {
            return Ok(());
        }
        let number = number.map_or(first, |it| it + 1);
        let (name, owner) = (format!("users-r{number}"), parent.controller_owner_ref(&()));
        create(client, json!({ "metadata": { "name": name, "ownerReferences": [owner] } })).await?;
        let message = format!("revision {number} is active");
        let data = json!({ "number": number.to_string(), "child": name, "message": message });
        let patch = Patch::Merge(json!({ "data": data }));
        maps.patch("users", &PatchParams::default(), &patch).await.map(drop)
    }
    async fn run(client: Client, first: u64) {
        loop {
            let _ = reconcile(&client, first).await;
            pause(10).await;
        }
    }
    let test = anatomy::operator(move |client| run(client, first))
        .workload(|client| create_parent(client, "none", json!({})));
    test.timeout(TIMEOUT).faults(["deleted-child"])
}

#[test]
#[ignore = "slow"]
fn successor_of_a_child_may_have_the_next_running_number() {
    let coverage = numbers_its_child(1).coverage().expect("no violation");
    // A follow-up deletes the successor too.
    let reasons = ["users-r2 has replaced users-r1", "users-r3 has replaced users-r1"];
    assert_eq!(BTreeSet::from_iter(coverage.tolerated.keys().map(String::as_str)), reasons.into());
    // A replica keeps its number.
    assert_fails(numbers_its_child(0), &["users-r0 is missing"]);
}

/// Returns a step for each level of the ConfigMap `wish`.
pub fn with_wishes(test: OperatorTest) -> OperatorTest {
    [1, 2].into_iter().fold(test.timeout(TIMEOUT), |test, level| {
        let text = format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: wish}}, data: {{level: '{level}'}}}}"
        );
        test.apply(Manifests::parse("wish", text.as_bytes()).expect("a manifest"))
    })
}

/// Creates `first`, and then `child`, whose annotations have the current and the previous level of `wish`.
async fn history(client: Client) {
    async fn reconcile(client: &Client) -> kube::Result<()> {
        let maps = maps(client.clone());
        let level = maps.get("wish").await?.data.unwrap_or_default().remove("level");
        if maps.get_opt("first").await?.is_none() {
            create(client, named("first")).await?;
        }
        let mut child = json!({ "metadata": { "name": "child", "annotations": { "now": level } } });
        let Some(old) = maps.get_opt("child").await? else { return create(client, child).await };
        let old = old.metadata.annotations.unwrap_or_default().remove("now");
        if old != level {
            child["metadata"]["annotations"]["before"] = json!(old);
            maps.patch("child", &PatchParams::default(), &Patch::Merge(child)).await?;
        }
        Ok(())
    }
    loop {
        let _ = reconcile(&client).await;
        pause(10).await;
    }
}

#[test]
#[ignore = "slow"]
fn interrupted_step_is_a_violation_with_its_explanation() {
    let replayed = with_wishes(anatomy::operator(history))
        .try_replay("downtime@POST configmaps/default/first");
    let failure = replayed.expect("a schedule").expect_err("lost work would look the same");
    let class = "the program was interrupted in step 1".to_owned();
    assert!(failure.differences().contains(&class), "{failure}");
    assert!(failure.to_string().contains("skips to step 2\n  lost work"), "{failure}");
}

#[test]
fn timeline_of_a_failed_check_has_the_steps_and_the_writes_and_no_reads() {
    let test = with_wishes(anatomy::operator(history)).check_objects("never", |_| Err("no"));
    let timeline = test.run().expect_err("the check fails").timeline(true);
    let count = |part: &str| timeline.matches(part).count();
    let counts = ["USER-PATCH", "POST", "GET"].map(count);
    assert_eq!(counts, [2, 2, 0], "{timeline}");
}
