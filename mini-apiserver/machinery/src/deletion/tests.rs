//! Tests of deletions.

use proptest::prelude::*;

use super::*;

const NOW: Timestamp = Timestamp::constant(1_000_000_000, 0);

fn resource(plural: &str) -> &'static Resource {
    Resource::builtin().iter().find(|resource| resource.plural == plural).expect(plural)
}

fn options(document: Value) -> Options {
    Options::read(&document).expect("valid options")
}

fn marked(plural: &str, object: &Value, options: &Options) -> Value {
    match next_step(resource(plural), object, options, NOW) {
        Ok(Step::Mark(marked)) => marked,
        other => panic!("{other:?}"),
    }
}

fn pod() -> Value {
    json!({
        "metadata": { "name": "a", "generation": 1 },
        "spec": { "nodeName": "n", "terminationGracePeriodSeconds": 30 },
    })
}

#[test]
fn propagation_policy_decides_the_finalizers() {
    for (policy, before, after) in [
        (json!({}), json!([]), None),
        (json!({}), json!(["a"]), Some(json!(["a"]))),
        (json!({}), json!(["orphan"]), Some(json!(["orphan"]))),
        (json!({ "propagationPolicy": "Background" }), json!(["orphan"]), None),
        (json!({ "propagationPolicy": "Orphan" }), json!([]), Some(json!(["orphan"]))),
        (json!({ "orphanDependents": true }), json!([]), Some(json!(["orphan"]))),
        (
            json!({ "propagationPolicy": "Foreground" }),
            json!(["orphan", "a"]),
            Some(json!(["a", "foregroundDeletion"])),
        ),
    ] {
        let object = json!({ "metadata": { "name": "a", "finalizers": before } });
        let step = next_step(resource("configmaps"), &object, &options(policy), NOW);
        match (step.expect("no precondition"), after) {
            (Step::Delete, None) => {}
            (Step::Mark(marked), Some(after)) => {
                assert_eq!(marked["metadata"]["finalizers"], after);
                assert_eq!(marked["metadata"]["deletionTimestamp"], "2001-09-09T01:46:40Z");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn only_jobs_and_replication_controllers_orphan_their_dependents_by_default() {
    let object = json!({ "metadata": { "name": "a" } });
    for resource in Resource::builtin() {
        let plural = resource.plural.as_str();
        let step = next_step(resource, &object, &Options::default(), NOW);
        let Ok(Step::Mark(marked)) = step else { continue };
        let is_orphaning = marked["metadata"]["finalizers"] == json!([ORPHAN]);
        assert_eq!(is_orphaning, ["jobs", "replicationcontrollers"].contains(&plural), "{plural}");
    }
}

#[test]
fn second_delete_can_only_shorten_the_grace_period_of_a_pod() {
    let first = marked("pods", &pod(), &Options::default());
    let meta = &first["metadata"];
    assert_eq!(meta["deletionTimestamp"], "2001-09-09T01:47:10Z");
    assert_eq!((&meta["deletionGracePeriodSeconds"], &meta["generation"]), (&json!(30), &json!(2)));
    let longer = options(json!({ "gracePeriodSeconds": 60 }));
    assert_eq!(next_step(resource("pods"), &first, &longer, NOW), Ok(Step::Wait));
    let second = marked("pods", &first, &options(json!({ "gracePeriodSeconds": 5 })));
    assert_eq!(second["metadata"]["deletionTimestamp"], "2001-09-09T01:46:45Z");
    let last = marked("pods", &second, &options(json!({ "gracePeriodSeconds": 0 })));
    assert!(is_finalized(resource("pods"), &last));
    assert_eq!(next_step(resource("pods"), &last, &longer, NOW), Ok(Step::Delete));
}

#[test]
fn endless_grace_period_gets_a_valid_end() {
    let endless = options(json!({ "gracePeriodSeconds": i64::MAX }));
    let marked = marked("pods", &pod(), &endless);
    assert_eq!(marked["metadata"]["deletionTimestamp"], "2069-09-27T05:00:47Z");
}

#[test]
fn pod_that_is_finished_or_has_no_node_gets_no_grace_period() {
    let mut finished = pod();
    finished["status"]["phase"] = "Succeeded".into();
    let mut unscheduled = pod();
    unscheduled["spec"]["nodeName"] = Value::Null;
    for pod in [finished, unscheduled] {
        let marked = marked("pods", &pod, &Options::default());
        assert_eq!(marked["metadata"]["deletionGracePeriodSeconds"], 0);
    }
}

#[test]
fn namespace_waits_for_the_finalizers_of_its_spec() {
    let namespace =
        json!({ "metadata": { "name": "a" }, "spec": { "finalizers": ["kubernetes"] } });
    let mut marked = marked("namespaces", &namespace, &Options::default());
    assert_eq!(marked["status"]["phase"], "Terminating");
    assert!(marked["metadata"].get("deletionGracePeriodSeconds").is_none());
    let next = |object: &Value| next_step(resource("namespaces"), object, &Options::default(), NOW);
    assert_eq!(next(&marked), Ok(Step::Wait));
    assert!(!is_finalized(resource("namespaces"), &marked));
    marked["spec"]["finalizers"] = json!([]);
    assert!(is_finalized(resource("namespaces"), &marked));
    assert_eq!(next(&marked), Ok(Step::Delete));
}

#[test]
fn failed_precondition_names_both_values() {
    let object = json!({ "metadata": { "name": "a", "uid": "1", "resourceVersion": "7" } });
    let mut options = options(json!({ "preconditions": { "uid": "1", "resourceVersion": "6" } }));
    let error = next_step(resource("deployments"), &object, &options, NOW).expect_err("version 7");
    assert_eq!(
        error.message,
        "Operation cannot be fulfilled on Deployment.apps \"a\": the ResourceVersion in the \
         precondition (6) does not match the ResourceVersion in record (7). The object might have \
         been modified"
    );
    options.forget_version();
    assert_eq!(next_step(resource("deployments"), &object, &options, NOW), Ok(Step::Delete));
}

#[test]
fn unsupported_options_are_rejected() {
    for (document, why) in [
        (json!({ "propagationPolicy": "Maybe" }), "Unsupported value: \"Maybe\""),
        (json!({ "dryRun": ["x"] }), "Unsupported value: [\"x\"]"),
        (json!({ "propagationPolicy": "Orphan", "orphanDependents": true }), "cannot be both set"),
    ] {
        let error = Options::read(&document).expect_err(why);
        assert!(error.code == 422 && error.message.contains(why), "{}", error.message);
    }
}

proptest! {
    /// Clients repeat a DELETE until the object is gone.
    #[test]
    fn object_without_finalizers_goes_after_at_most_two_writes(
        at in 0..Resource::builtin().len(),
        has_node: bool,
        policy in prop_oneof![Just(Value::Null), Just(json!("Background"))],
    ) {
        let resource = &Resource::builtin()[at];
        let mut object = pod();
        if !has_node {
            object["spec"] = json!({});
        }
        let options = options(json!({ "propagationPolicy": policy, "gracePeriodSeconds": 0 }));
        for _ in 0..2 {
            match next_step(resource, &object, &options, NOW).expect("no precondition") {
                Step::Delete => return Ok(()),
                Step::Wait => break,
                Step::Mark(marked) => object = marked,
            }
        }
        let finalizers = names(&object["metadata"]["finalizers"]);
        prop_assert!(is_finalized(resource, &object) || !finalizers.is_empty(), "{}", object);
    }
}

#[test]
fn grace_period_beyond_all_times_is_shortened() {
    let mut pod = pod();
    pod["metadata"]["deletionTimestamp"] = NOW.to_string().into();
    pod["metadata"]["deletionGracePeriodSeconds"] = i64::MAX.into();
    let marked = marked("pods", &pod, &options(json!({ "gracePeriodSeconds": i64::MAX - 1 })));
    assert_eq!(marked["metadata"]["deletionTimestamp"], NOW.to_string());
}
