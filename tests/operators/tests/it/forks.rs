//! A search that forks after the installation has the results of one that does not.

use std::process::Command;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anatomy::internal::Rounds;
use anatomy::{Executable, Image, Manifests, OperatorTest};
use kube::Client;
use serde_json::json;

use crate::findings::{TIMEOUT, careless, create, named};
use crate::pause;

const IS_ALONE: &str = "ANATOMY_TEST_IS_ALONE";
/// The runs that this process has executed itself.
static RUNS: AtomicUsize = AtomicUsize::new(0);

/// Returns whether no other test has a thread in this process. Otherwise it runs the calling test in a new one.
fn is_alone() -> bool {
    if std::env::var_os(IS_ALONE).is_some() {
        // The main thread only waits for this one.
        std::fs::write("/proc/self/comm", "bystander").expect("Linux");
        return true;
    }
    let name = std::thread::current().name().expect("the name of the test").to_owned();
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    let output = command
        .args([&name, "--include-ignored", "--exact", "--test-threads=1"])
        .env(IS_ALONE, "yes")
        .env("ANATOMY_JOBS", "1")
        .output();
    let text = String::from_utf8(output.expect("this program starts again").stdout).expect("text");
    assert!(text.contains("1 passed"), "{text}");
    false
}

/// Asserts that forks change no result. Returns the runs of this process without and with them.
fn runs_of(test: OperatorTest) -> [usize; 2] {
    let test = test.keep_going().workload(async |_| _ = RUNS.fetch_add(1, Relaxed));
    let search = |forks: bool| {
        let plan = test.plan().unwrap_or_else(|failure| panic!("{failure}"));
        let mut rounds = Rounds::new(&plan);
        RUNS.store(0, Relaxed);
        if forks {
            rounds.run_with_forks(2, |_| {})
        } else {
            rounds.run(2, |_| {})
        }
        let (runs, findings) = (RUNS.load(Relaxed), rounds.finish(2));
        let reports = Vec::from_iter(findings.new.iter().map(ToString::to_string));
        (runs, (reports, json!(findings.coverage)))
    };
    let [plain, forked] = [false, true].map(search);
    assert_eq!(plain.1, forked.1);
    [plain.0, forked.0]
}

#[test]
#[ignore = "slow"]
fn findings_come_from_forks() {
    if is_alone() {
        assert_eq!(runs_of(careless()), [6, 0]);
    }
}

#[test]
#[ignore = "slow"]
fn variable_limits_the_parallel_runs() {
    static ACTIVE: AtomicUsize = AtomicUsize::new(0);
    struct Active;
    impl Drop for Active {
        fn drop(&mut self) {
            ACTIVE.fetch_sub(1, Relaxed);
        }
    }
    if is_alone() {
        let test = careless().keep_going().workload(async |_| {
            RUNS.fetch_max(ACTIVE.fetch_add(1, Relaxed) + 1, Relaxed);
            let _active = Active;
            tokio::time::sleep(Duration::from_secs(20)).await;
        });
        assert!(test.findings().coverage.is_some_and(|it| it.summary.single > 2));
        assert_eq!(RUNS.load(Relaxed), 1);
    }
}

/// Returns a test whose first schedule needs a control.
fn counts_its_attempts() -> OperatorTest {
    let run = async |client: Client| {
        let mut attempts = 1;
        while create(&client, named("a")).await.is_err() {
            attempts += 1;
            pause(3).await;
        }
        let data = json!({ "color": if attempts == 1 { "red" } else { "blue" } });
        while create(&client, json!({ "metadata": { "name": "b" }, "data": data })).await.is_err() {
            pause(3).await;
        }
        std::future::pending::<()>().await;
    };
    anatomy::operator(run).timeout(TIMEOUT).faults(["server-error", "unavailable"]).schedules(4)
}

#[test]
#[ignore = "slow"]
fn schedule_that_needs_a_new_witness_is_left_to_the_process_of_the_test() {
    if is_alone() {
        let [plain, forked] = runs_of(counts_its_attempts());
        assert!(0 < forked && forked < plain, "{forked} of {plain} runs");
    }
}

#[test]
fn schedule_is_not_repeated_after_the_time_is_over() {
    if is_alone() {
        let test = counts_its_attempts().workload(async |_| _ = RUNS.fetch_add(1, Relaxed));
        let plan = test.plan().unwrap_or_else(|failure| panic!("{failure}"));
        let (mut rounds, runs) = (Rounds::new(&plan), RUNS.load(Relaxed));
        let task = rounds.next_round().expect("a round").remove(0);
        rounds.add(plan.with_forks(1)(task, Some(Duration::from_nanos(1))));
        assert_eq!(RUNS.load(Relaxed), runs);
        let text = rounds.finish(1).to_string();
        assert!(text.contains("time ran out before the first verdict"), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn each_fork_has_the_volumes_of_its_pods_and_no_file_of_another() {
    let manifests = "
        {apiVersion: v1, kind: List, items: [
          {apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {name: copy}},
          {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: all},
           roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin},
           subjects: [{kind: ServiceAccount, name: default, namespace: default}]},
          {apiVersion: v1, kind: Pod, metadata: {name: copier}, spec: {
            volumes: [{name: settings, configMap: {name: settings}}, {name: work, emptyDir: {}}],
            containers: [{name: copier, image: copier, volumeMounts: [
              {name: settings, mountPath: /settings}, {name: work, mountPath: /work}]}]}}]}";
    // Further objects let the kubelet write the volumes before the fork.
    let later = (0..100).map(|it| format!("\n---\n{{apiVersion: v1, kind: Service, metadata: {{name: s{it}}}, spec: {{clusterIP: None}}}}"));
    let manifests = manifests.trim().to_owned() + &String::from_iter(later);
    let script = r#"
        mkdir /work/mine || exit 1
        cd /var/run/secrets/kubernetes.io/serviceaccount
        until curl -sf --cacert ca.crt -H "Authorization: Bearer $(cat token)" -H 'Content-Type: application/json' \
            -d "{\"metadata\": {\"name\": \"$(cat /settings/name)\"}}" \
            https://$KUBERNETES_SERVICE_HOST/api/v1/namespaces/default/configmaps; do sleep 1; done
        exec sleep 100000"#;
    let test = anatomy::deployed([Image::named("copier", Executable::new(["sh", "-c", script]))]);
    let test =
        test.install_manifests(Manifests::parse("pod", manifests.as_bytes()).expect("valid"));
    let can_run = test_support::is_available("containers", &test.check_images());
    if can_run && test_support::requires("curl") && is_alone() {
        let test = test.timeout(TIMEOUT).faults(["server-error", "unavailable", "timeout"]);
        assert_eq!(runs_of(test.skip_check("reaction").schedules(3)), [3, 0]);
    }
}
