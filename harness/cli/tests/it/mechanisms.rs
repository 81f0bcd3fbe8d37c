//! Objects enable the cluster's mechanisms. How a scenario is written does not matter.

use apimachinery::manifest;
use harness_env::Rng;
use serde_json::Value;
use test_support::requires;

use super::real_programs::can_run;
use super::shop::{MANIFEST, Shop, step};

/// One object for each optional mechanism.
const OBJECTS: [&str; 4] = [
    "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {}}}",
    "{apiVersion: v1, kind: Service, metadata: {name: cart},
      spec: {selector: {app: cart}, ports: [{port: 80}], internalTrafficPolicy: Local}}",
    "{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: cart},
      spec: {minReplicas: 2, maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: cart}}}",
    "{apiVersion: v1, kind: Pod, metadata: {name: scratch},
      spec: {containers: [{name: a, image: a, resources: {requests: {ephemeral-storage: 1Gi}}}]}}",
];
const COMMENT: &str =
    "kind: NetworkPolicy, HorizontalPodAutoscaler, internalTrafficPolicy: Local, ephemeral-storage";

/// Writes a value as YAML with random key order, layout and string escapes.
fn scramble(value: &Value, indent: usize, rng: &mut Rng) -> String {
    let inner = indent + 1 + rng.below(3) as usize;
    let entries = match value {
        Value::String(text) => {
            let escape = |c: char| match rng.chance(0.5) {
                true => format!("\\u{:04x}", u32::from(c)),
                false => c.to_string(),
            };
            return format!("\"{}\"", String::from_iter(text.chars().map(escape)));
        }
        Value::Object(fields) if !fields.is_empty() && rng.chance(0.9) => {
            let mut entries = Vec::from_iter(fields.iter().map(|(key, it)| {
                format!("{}: {}", scramble(&key.as_str().into(), 0, rng), scramble(it, inner, rng))
            }));
            rng.shuffle(&mut entries);
            entries
        }
        Value::Array(items) if !items.is_empty() && rng.chance(0.9) => {
            items.iter().map(|it| format!("- {}", scramble(it, inner, rng))).collect()
        }
        other => return other.to_string(),
    };
    entries.iter().fold(String::new(), |all, it| all + "\n" + &" ".repeat(indent) + it)
}

/// Returns the digest of a scenario that applies `objects`. A seed selects another way to write that scenario.
fn digest(objects: &str, seed: Option<u64>) -> String {
    let comment = |mark: &str| match seed {
        Some(seed) if seed % 2 == 0 => format!(" {mark} {COMMENT}\n"),
        _ => "\n".to_owned(),
    };
    let yaml = |text: &str| {
        let Some(mut rng) = seed.map(Rng::from_key) else { return format!("{text}\n") };
        let documents = manifest::documents(text).expect("valid YAML");
        let documents = documents.iter().map(|(_, it)| scramble(it, 0, &mut rng) + "\n");
        Vec::from_iter(documents).join("---\n").replace('\n', &comment("#"))
    };
    let patch = yaml("metadata: {labels: {a: b, c: d}}");
    let patch = format!("action = 'patch'\nobject = 'service/web'\npatch = '''{patch}'''");
    let more = [
        comment("#"),
        step("+1s", &format!("action = 'apply'\nmanifest = '''{}'''", yaml(objects))),
        format!("[[rule]]\nwhen = '''services.web.pods{}> 0'''\n{patch}", comment("//")),
    ];
    let shop = Shop::with("formatting", &more.concat());
    shop.write("shop.yaml", &yaml(MANIFEST));
    let page = shop.prints("run", &[], &["patches service/web"]);
    let mut words = page.split(' ').skip_while(|word| *word != "--digest");
    words.nth(1).expect("a digest").to_owned()
}

#[test]
#[ignore = "slow"]
fn comments_and_formatting_change_no_digest() {
    let inert = "{apiVersion: v1, kind: ConfigMap, metadata: {name: notes}}";
    let [without, with] = [inert, &OBJECTS.join("\n---\n")].map(|objects| {
        let expected = digest(objects, None);
        for seed in 0..4 {
            assert_eq!(digest(objects, Some(seed)), expected, "seed {seed}: {objects}");
        }
        expected
    });
    assert_ne!(without, with);
}

/// Checks the output of a run in which a real program applies `object`. The scenario itself never names the object.
fn assert_effect(name: &str, object: &str, more: &str, expected: &str) {
    if !requires("kubectl") || !can_run() {
        return;
    }
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: maker}, spec: {containers: [{name: a, image: maker}]}}";
    let start = step("+20s", &format!("action = 'apply'\nmanifest = '{pod}'"));
    let image = "image = [{ name = 'maker', command = 'sh maker.sh' }]";
    let shop = Shop::with(&format!("made-{name}"), &format!("{image}\n{more}\n{start}"));
    let binding =
        "{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: maker},
        roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin},
        subjects: [{kind: ServiceAccount, name: default, namespace: shop}]}";
    shop.write("shop.yaml", &format!("{MANIFEST}---\n{binding}\n"));
    let apply = "kubectl apply --server-side --force-conflicts --validate=false -f -";
    shop.write("maker.sh", &format!("echo '---\n{object}' | {apply} && sleep 9999\n"));
    shop.prints("run", &[], &[expected]);
}

#[test]
fn network_policy_created_by_a_program_drops_calls() {
    assert_effect("policy", OBJECTS[0], "", "a NetworkPolicy drops the packets");
}

#[test]
fn traffic_policy_set_by_a_program_drops_calls() {
    let calls = "service = [{ name = 'web', calls = ['cart'] }]";
    assert_effect("local", OBJECTS[1], calls, "traffic policy is Local");
}

#[test]
fn autoscaler_created_by_a_program_scales() {
    assert_effect("autoscaler", OBJECTS[2], "", "scales cart from 1 to 2 pods");
}

#[test]
fn pod_created_by_a_program_gets_ephemeral_storage() {
    let rule = r#"[[rule]]
        when = "objects.pods.exists(p, p.metadata.name == 'scratch' && p.status.phase == 'Running')"
        action = "scale"
        service = "cart"
        replicas = 3"#;
    assert_effect("storage", OBJECTS[3], rule, "scales cart to 3");
}
