//! Tests of containers that fail by a rule.

use serde_json::json;

use super::cluster::{DEFAULT, pause, simulate, yaml};

#[test]
fn crashing_container_backs_off_from_ten_seconds_to_five_minutes() {
    simulate(1, &[], |cluster| async move {
        cluster.pod("p", "exit=3 after=2s", "").await;
        let expected = [
            "0: 1/1 Running 0",
            "2: 0/1 Error 0",
            "3: 1/1 Running 1",
            "5: 0/1 Error 1",
            "6: 0/1 CrashLoopBackOff 1",
            "15: 1/1 Running 2",
            "17: 0/1 Error 2",
            "18: 0/1 CrashLoopBackOff 2",
            "37: 1/1 Running 3",
        ];
        assert_eq!(cluster.rows("p", 38).await, expected);
        cluster.expect_events("p", &["Started x4", "BackOff x2: Back-off restarting failed"]).await;
        pause(700).await;
        let container = cluster.container("p").await;
        let message = container["state"]["waiting"]["message"].as_str().expect("it waits");
        assert!(
            message.starts_with("back-off 5m0s restarting failed container=app pod=p_default(")
        );
        assert_eq!(container["restartCount"], 7);
        assert_eq!(container["lastState"]["terminated"]["exitCode"], 3);
        assert_eq!(cluster.get("p").await["status"]["phase"], "Running");
        let unready = "ContainersNotReady: containers with unready status: [app]";
        assert_eq!(cluster.condition("p", "Ready").await, unready);
    });
}

#[test]
fn restart_policy_decides_what_follows_an_exit() {
    simulate(1, &[], |cluster| async move {
        let own = "restartPolicy: Never, containers: [{name: app, image: i, restartPolicy: Never, \
                   restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}]";
        let init = "initContainers: [{name: first, image: i}]";
        let cases = [
            ("exit=0", "restartPolicy: Never", "0/1 Completed 0", "Succeeded"),
            ("exit=1", "restartPolicy: Never", "0/1 Error 0", "Failed"),
            ("oom", "restartPolicy: Never", "0/1 OOMKilled 0", "Failed"),
            ("exit=0; exit=1 times=2", "restartPolicy: OnFailure", "0/1 Completed 2", "Succeeded"),
            ("exit=0 times=1", "", "1/1 Running 1", "Running"),
            ("exit=42 times=1; exit=43 after=2s", own, "0/1 Error 1", "Failed"),
            ("exit=1 container=first", init, "0/1 Init:CrashLoopBackOff 2", "Pending"),
            ("exit=1 container=first times=1", init, "1/1 Running 0", "Running"),
            ("run container=first", init, "0/1 Init:0/1 0", "Pending"),
            (
                "oom image=i",
                &format!("{init}, restartPolicy: Never"),
                "0/1 Init:OOMKilled 0",
                "Failed",
            ),
        ];
        for (index, (rules, spec, ..)) in cases.iter().enumerate() {
            cluster.pod(&format!("p{index}"), rules, spec).await;
        }
        pause(25).await;
        for (index, (rules, _, row, phase)) in cases.iter().enumerate() {
            let name = format!("p{index}");
            assert_eq!(cluster.row(&name).await, *row, "{rules}");
            assert_eq!(cluster.get(&name).await["status"]["phase"], *phase, "{rules}");
        }
        assert_eq!(cluster.container("p2").await["state"]["terminated"]["exitCode"], 137);
    });
}

#[test]
fn annotation_crashes_a_running_pod_once_for_each_id() {
    simulate(1, &[], |mut cluster| async move {
        cluster.pod("p", "", "").await;
        pause(5).await;
        let address = cluster.get("p").await["status"]["podIP"].take();
        cluster.annotate("p", "oom times=1 id=1").await;
        assert_eq!(cluster.rows("p", 5).await, ["0: 0/1 OOMKilled 0", "1: 1/1 Running 1"]);
        cluster.annotate("p", "oom times=1 id=2").await;
        pause(15).await;
        assert_eq!(cluster.row("p").await, "1/1 Running 2");
        assert_eq!(cluster.container("p").await["lastState"]["terminated"]["reason"], "OOMKilled");
        assert_eq!(cluster.get("p").await["status"]["podIP"], address);

        // The machine restarts, and loses its containers. The rule has had its turn.
        cluster.start_kubelet(cluster.description.kubelet_program(1), true).await;
        pause(30).await;
        assert_eq!(cluster.row("p").await, "1/1 Running 3");
        assert_eq!(cluster.container("p").await["lastState"]["terminated"]["exitCode"], 255);

        cluster.annotate("p", "exit").await;
        pause(1).await;
        cluster
            .expect_events("p", &["InvalidRule x1: The annotation anatomy.dev/containers"])
            .await;
    });
}

#[test]
fn image_that_cannot_be_pulled_backs_off_until_it_is_replaced() {
    simulate(1, &["image=app:1 pull-error"], |cluster| async move {
        cluster.pod("p", "", "").await;
        cluster.pod("typo", "", "containers: [{name: app, image: 'app:'}]").await;
        let expected = [
            "0: 0/1 ErrImagePull 0",
            "1: 0/1 ImagePullBackOff 0",
            "10: 0/1 ErrImagePull 0",
            "11: 0/1 ImagePullBackOff 0",
            "30: 0/1 ErrImagePull 0",
            "31: 0/1 ImagePullBackOff 0",
        ];
        assert_eq!(cluster.rows("p", 35).await, expected);
        assert_eq!(cluster.row("typo").await, "0/1 InvalidImageName 0");
        let events = [
            "Scheduled x1: Successfully assigned default/p to node-1",
            "Pulling x3: Pulling image \"app:1\"",
            "Failed x3: Error: ErrImagePull",
            "BackOff x3: Back-off pulling image \"app:1\"",
        ];
        cluster.expect_events("p", &events).await;
        let log = cluster.client.get(&format!("{DEFAULT}/pods/p/log")).await.expect_err("no log");
        assert!(log.message().ends_with("is waiting to start: trying and failing to pull image"));
        cluster.set_image("p", "app:2").await;
        assert_eq!(cluster.rows("p", 2).await, ["0: 1/1 Running 0"]);
    });
}

#[test]
fn failing_probes_follow_their_thresholds() {
    simulate(1, &[], |cluster| async move {
        let with = |probe: &str| {
            format!(
                "containers: [{{name: app, image: i, {probe}: {{httpGet: {{port: 80}}, \
                 initialDelaySeconds: 2, periodSeconds: 4, failureThreshold: 3}}}}]"
            )
        };
        cluster.pod("live", "not-live times=1", &with("livenessProbe")).await;
        let expected = ["0: 1/1 Running 0", "10: 0/1 Error 0", "11: 1/1 Running 1"];
        assert_eq!(cluster.rows("live", 30).await, expected);
        let events = [
            "Unhealthy x3: Liveness probe failed: HTTP probe failed with statuscode: 500",
            "Killing x1: Container app failed liveness probe, will be restarted",
        ];
        cluster.expect_events("live", &events).await;

        cluster.pod("start", "not-started times=1", &with("startupProbe")).await;
        let expected =
            ["0: 0/1 Running 0", "10: 0/1 Error 0", "11: 0/1 Running 1", "13: 1/1 Running 1"];
        assert_eq!(cluster.rows("start", 15).await, expected);

        cluster.pod("never", "not-ready", "").await;
        cluster.pod("ready", "not-ready after=20s", &with("readinessProbe")).await;
        let expected = ["0: 0/1 Running 0", "2: 1/1 Running 0", "28: 0/1 Running 0"];
        assert_eq!(cluster.rows("ready", 30).await, expected);
        assert_eq!(cluster.row("never").await, "0/1 Running 0");
        cluster.annotate("ready", "").await;
        pause(3).await;
        assert_eq!(cluster.row("ready").await, "1/1 Running 0");
    });
}

#[test]
fn job_fails_or_runs_as_long_as_the_rule_of_its_template_says() {
    simulate(1, &[], |cluster| async move {
        let jobs = "/apis/batch/v1/namespaces/default/jobs";
        for (name, rules) in [("fails", "exit=42"), ("slow", "exit=0 after=1m")] {
            let mut job = yaml(
                "spec: {backoffLimit: 0, template: {spec: {restartPolicy: Never, \
                 initContainers: [{name: proxy, image: i, restartPolicy: Always}], \
                 containers: [{name: a, image: i}, {name: b, image: i}]}}}",
            );
            job["metadata"] = json!({ "name": name });
            job["spec"]["template"]["metadata"]["annotations"]["anatomy.dev/containers"] =
                rules.into();
            cluster.client.create(jobs, &job).await.expect("it is valid");
        }
        let status = async |name: &str| {
            cluster.client.get(&format!("{jobs}/{name}")).await.expect("it exists")["status"].take()
        };
        pause(55).await;
        assert_eq!(status("fails").await["failed"], 1);
        assert_eq!(status("slow").await["active"], 1);
        pause(10).await;
        assert_eq!(status("slow").await["succeeded"], 1);
    });
}

#[test]
fn runs_with_failing_containers_and_the_same_seed_are_identical() {
    let run = || {
        let report = simulate(3, &["pod=p1 pull-error times=2"], |cluster| async move {
            for (index, rules) in ["oom", "", "not-live after=3s", "slow-stop"].iter().enumerate() {
                cluster.pod(&format!("p{index}"), rules, "").await;
            }
            pause(20).await;
            cluster.delete("p3").await;
            pause(40).await;
        });
        report.digest
    };
    assert_eq!(run(), run());
}
