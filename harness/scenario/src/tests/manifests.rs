//! Empty manifests, comments in YAML and CEL, and factors in URLs.

use crate::Scenario;

/// A scenario for the manifest [`WEB`], without the `manifests` key.
pub const SCENARIO: &str = "
title = 'web'
time-zero = 2026-01-01T12:00:00Z
cluster = { zones = ['a'], namespace = 'shop', etcd-members = 1, apiservers = 1 }
versions = { kubernetes = '1.35' }
number = [{ name = 'workers', default = 4, min = 2, max = 9 }]
factor = [{ name = 'colour', kind = 'environment', levels = ['Blue', 'Green'] }]
act = [{ name = 'day', starts = '12:00', ends = '+1m' }]
workload.patience = '3s'
workload.journey = [{ name = 'visits', entry = 'app', path = ['web'], rate = 1, objective = 0.9 }]
";

pub const WEB: &str = "
apiVersion: v1
kind: Service
metadata: {name: web, labels: {colour: {colour}}}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web}]}
";

fn parse(text: &str) -> Scenario {
    Scenario::parse("web", "web.toml", text).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn manifest_without_objects_gets_a_warning_beside_others() {
    let directory = tempfile::tempdir().expect("a directory");
    let (folder, file) = (directory.path().display(), directory.path().join("policy.yaml"));
    let step = "act = 'day', at = '+1s', actor = 'a', action = 'apply'";
    for empty in ["", "# nothing\n", "---\n---\n", "{apiVersion: v1, kind: List, items: []}"] {
        std::fs::write(&file, empty).expect("a file");
        for keys in [
            format!("manifests = ['''{WEB}''', '{folder}/policy.yaml']"),
            format!("manifests = ['{folder}', '''{WEB}''']"),
            format!(
                "manifests = '''{WEB}'''\nstep = [{{ {step}, manifest = ['{folder}', '''{WEB}'''] }}]"
            ),
        ] {
            let scenario = parse(&(keys + SCENARIO));
            assert_eq!(scenario.manifests.warnings, [format!("{} has no objects", file.display())]);
        }
    }
    let inline = parse(&format!("manifests = ['''{WEB}''', \"\\n\"]{SCENARIO}"));
    assert_eq!(inline.manifests.warnings, ["an inline manifest has no objects"]);
}

#[test]
fn placeholders_in_comments_are_not_expanded() {
    let scenario = parse(&format!(
        "manifests = '''# ${{workers}}{WEB}'''{SCENARIO}
        [[rule]]
        when = 'true // {{workers}}'
        action = 'patch'
        object = 'deployment/web'
        patch = 'spec: {{replicas: $(true ? 1 : 2)}} # {{workers}} or $(nproc)'"
    ));
    assert_eq!(Vec::from_iter(&scenario.parameters), ["colour"]);
    assert_eq!(scenario.manifests.warnings, [""; 0]);
}

#[test]
fn url_gets_the_settings_of_the_run() {
    let keys = SCENARIO.replace("rate = 1", "rate = 1, url = 'http://web/{colour}?n={workers}'");
    let image = "image = [{ name = 'web', command = 'web' }]";
    let scenario = parse(&format!("manifests = '''{WEB}'''\n{image}{keys}"));
    let path = |it: &Scenario| it.manifests.requests["visits"].url.clone().expect("a URL").path;
    assert_eq!(path(&scenario), "/Blue?n=4");
    let mut settings = scenario.defaults();
    settings.set(&scenario, "colour=green").expect("a level");
    assert_eq!(path(&scenario.with_settings(&settings).expect("it is valid")), "/Green?n=4");
}
