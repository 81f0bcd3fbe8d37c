//! Compares what the apiserver refuses and adds with what Kubernetes does.
//!
//! `tests/differential/*.yaml` has valid objects of every kind that can be written. Each [case](cases)
//! changes one of their fields, and is sent as a dry run. `answers.txt` has the [verdicts](verdict) of
//! kube-apiserver; one test holds our apiserver to them, and the other kube-apiserver itself.
//! `differences.txt` lists the cases that differ, with the reason.

pub mod cases;
pub mod verdict;

use std::collections::BTreeSet;
use std::path::PathBuf;

use apimachinery::Resource;
use mini_apiserver::Version;
use serde_json::{Value, json};

use crate::launch::Rig;
use crate::upstream::{Client, Options, Upstream};
use cases::{Case, Example, Write};
use verdict::Verdict;

const COMMAND: &str = "ANATOMY_UPDATE_ANSWERS=1 cargo test -p mini-apiserver --test it differential -- --include-ignored";
/// The features that are on by default since 1.35 and change what the apiserver accepts.
pub const FLAGS: [&str; 2] = [
    "--feature-gates=ClearingNominatedNodeNameAfterBinding=true,ContainerRestartRules=true,\
     DeploymentReplicaSetTerminatingReplicas=true,EnvFiles=true,HPAConfigurableTolerance=true,\
     HostnameOverride=true,ImageVolume=true,MutableCSINodeAllocatableCount=true",
    // No controller creates the accounts.
    "--disable-admission-plugins=ServiceAccount",
];

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/differential").join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(file(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

enum Server<'a> {
    Ours(&'a Rig),
    Kubernetes(Client),
}

/// The status and the body of an answer.
type Answer = (u16, Value);

impl Server<'_> {
    async fn send(&mut self, method: &str, path: &str, body: &Value) -> Answer {
        match self {
            Server::Ours(rig) => {
                let body = (!body.is_null()).then_some(("application/json", body));
                let response = rig.send(method, path, body).await;
                (response.status().as_u16(), serde_json::from_str(response.body()).expect("JSON"))
            }
            Server::Kubernetes(client) => {
                let answer = client.send(method, path, body);
                (answer.status, answer.body)
            }
        }
    }

    /// Sends a request that prepares cases, and returns its object.
    async fn prepare(&mut self, method: &str, path: &str, body: &Value) -> Value {
        let (status, answer) = self.send(method, path, body).await;
        assert!(status < 300, "{method} {path} {}: {answer}", body["metadata"]["name"]);
        answer
    }

    /// Returns the answers to the selected cases of an example, which is stored after those that
    /// create it.
    async fn ask(
        &mut self,
        example: &Example,
        is_asked: &dyn Fn(&Case) -> bool,
    ) -> Vec<Option<Answer>> {
        let (mut answers, mut stored) = (Vec::new(), Value::Null);
        for case in &example.cases {
            if case.write != Write::Create && stored.is_null() {
                stored = self.prepare("POST", &example.collection(), &example.object).await;
                if let Some(status) = example.object.get("status") {
                    stored["status"] = status.clone();
                    stored = self.prepare("PUT", &(example.path() + "/status"), &stored).await;
                }
            }
            answers.push(match is_asked(case) {
                true => Some(self.ask_one(example, case, &mut stored).await),
                false => None,
            });
        }
        answers
    }

    async fn ask_one(&mut self, example: &Example, case: &Case, stored: &mut Value) -> Answer {
        let Write::Update(subresource) = case.write else {
            let path = format!("{}?dryRun=All", example.collection());
            return self.send("POST", &path, &case.apply(example.object.clone())).await;
        };
        let path = format!("{}{subresource}?dryRun=All", example.path());
        loop {
            stored["metadata"]["managedFields"] = json!(null);
            let answer = self.send("PUT", &path, &case.apply(stored.clone())).await;
            // The controllers within an apiserver write the status of a few kinds.
            if !answer.1["message"].as_str().is_some_and(|it| it.contains("has been modified")) {
                return answer;
            }
            *stored = self.prepare("GET", &example.path(), &Value::Null).await;
        }
    }
}

fn start_kubernetes() -> Option<Upstream> {
    Upstream::start(Options { apiserver: &FLAGS, ..Options::default() })
}

/// Returns the recorded verdicts of each example.
fn recorded(examples: &[Example]) -> Vec<Vec<Verdict>> {
    let text = read("answers.txt");
    let mut lines = text.lines().filter(|line| !line.starts_with('#'));
    let verdicts = |example: &Example| {
        let line = lines.next().and_then(|line| line.strip_prefix(&example.heading()));
        let line = line.unwrap_or_else(|| {
            panic!("the cases of {} have changed; run\n    {COMMAND}", example.name)
        });
        line.split_whitespace().map(Verdict::parse).collect()
    };
    examples.iter().map(verdicts).collect()
}

/// Returns the patterns in `differences.txt`, in which `*` stands for any text.
fn known_differences() -> Vec<String> {
    let text = read("differences.txt");
    text.lines().filter_map(|line| line.strip_prefix("  ")).map(str::to_string).collect()
}

pub fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    text.strip_prefix(start).is_some_and(|text| {
        (0..=text.len()).filter_map(|at| text.get(at..)).any(|text| matches(rest, text))
    })
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn apiserver_gives_the_recorded_verdicts_of_kubernetes() {
    let examples = cases::examples();
    let mut rig = Rig::new().await;
    rig.cluster = rig.cluster.clone().bare();
    let _apiserver = rig.apiserver(Version::V1_35).await;
    let mut server = Server::Ours(&rig);
    let patterns = known_differences();
    let mut unused: BTreeSet<&String> = patterns.iter().collect();
    let (mut new, mut known, mut total) = (Vec::new(), 0, 0);
    for (example, verdicts) in examples.iter().zip(recorded(&examples)) {
        let answers = server.ask(example, &|_| true).await.into_iter().flatten();
        for ((case, answer), verdict) in example.cases.iter().zip(answers).zip(verdicts) {
            total += 1;
            if verdict.agrees_with(&Verdict::of(&answer)) {
                continue;
            }
            match patterns.iter().find(|pattern| matches(pattern, &case.name)) {
                Some(pattern) => {
                    unused.remove(pattern);
                    known += 1;
                }
                None => new.push((case.name.as_str(), verdict, answer)),
            }
        }
    }
    println!("{total} cases, of which {known} differ as listed");
    assert!(
        new.is_empty(),
        "{} of {total} cases differ:\n{}",
        new.len(),
        explain(&examples, &new).await
    );
    assert!(unused.is_empty(), "differences.txt lists cases that do not differ: {unused:#?}");
    assert!(total >= 5000, "there are only {total} cases");
}

/// Describes cases that differ, with the whole answers of Kubernetes if it is installed.
async fn explain(examples: &[Example], cases: &[(&str, Verdict, Answer)]) -> String {
    let mut theirs = Vec::new();
    if let Some(kubernetes) = start_kubernetes() {
        let names: BTreeSet<&str> = cases.iter().map(|(name, ..)| *name).collect();
        let mut server = Server::Kubernetes(kubernetes.client());
        for example in examples {
            let answers = server.ask(example, &|case| names.contains(case.name.as_str())).await;
            theirs.extend(answers.into_iter().flatten());
        }
    }
    let describe = |(index, (name, verdict, ours)): (usize, &(&str, Verdict, Answer))| {
        let text = match theirs.get(index) {
            Some(theirs) => verdict::contrast(theirs, ours),
            None => format!("    Kubernetes: {verdict}\n    here: {}", verdict::describe(ours)),
        };
        format!("{name}\n{text}\n")
    };
    cases.iter().enumerate().map(describe).collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn kubernetes_gives_the_recorded_verdicts() {
    let Some(kubernetes) = start_kubernetes() else {
        return;
    };
    let (examples, mut server) = (cases::examples(), Server::Kubernetes(kubernetes.client()));
    let version = server.prepare("GET", "/version", &Value::Null).await["gitVersion"].take();
    let mut text =
        format!("# The verdicts of kube-apiserver {version}. Update with\n# {COMMAND}\n");
    let mut found = Vec::new();
    for example in &examples {
        let answers: Vec<Answer> =
            server.ask(example, &|_| true).await.into_iter().flatten().collect();
        let verdicts = answers.iter().map(|answer| format!(" {}", Verdict::of(answer)));
        text += &format!("{}{}\n", example.heading(), verdicts.collect::<String>());
        found.push(answers.iter().map(Verdict::of).collect::<Vec<_>>());
    }
    if std::env::var_os("ANATOMY_UPDATE_ANSWERS").is_some() {
        std::fs::write(file("answers.txt"), text).expect("answers.txt can be written");
    }
    let cases = examples.iter().flat_map(|example| &example.cases);
    let verdicts = recorded(&examples).into_iter().flatten().zip(found.into_iter().flatten());
    let changed = cases.zip(verdicts).filter(|(_, (recorded, found))| !recorded.agrees_with(found));
    // A controller establishes a definition while its first updates are sent.
    let is_racy = |name: &str| matches("CustomResourceDefinition/* update*", name);
    let changed = changed.filter(|(case, (old, new))| {
        !(is_racy(&case.name) && old.is_accepted() && new.is_accepted())
    });
    let changed: Vec<&str> = changed.map(|(case, _)| case.name.as_str()).collect();
    assert!(changed.is_empty(), "{version} differs in {changed:#?}; record it with\n    {COMMAND}");
}

#[tokio::test(start_paused = true)]
async fn object_of_the_whole_cluster_loses_its_namespace() {
    let rig = Rig::new().await;
    let _apiserver = rig.apiserver(Version::V1_35).await;
    let role = json!({ "metadata": { "name": "reader", "namespace": "default" } });
    let path = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
    let created = Server::Ours(&rig).prepare("POST", path, &role).await;
    assert_eq!(created["metadata"].get("namespace"), None);
}

#[test]
fn every_kind_that_can_be_stored_has_an_example() {
    let examples = cases::examples();
    let stored = Resource::builtin().iter().filter(|resource| resource.has_verb("update"));
    let missing = stored.filter(|resource| {
        !examples.iter().any(|example| std::ptr::eq(example.resource, &***resource))
    });
    assert_eq!(missing.map(|resource| resource.qualified()).collect::<Vec<_>>(), [""; 0]);
}
