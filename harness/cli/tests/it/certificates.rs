//! Certificates and their issuers, in whole runs.

use harness_scenario::outcome::{Severity, StateKind};

use super::callers::{Variant, last_failure, shop, state, tells};

const ISSUER_HANGS: (u32, &str) = (0, "'pause'\non = 'service issuer'\nduration = '100s'");

/// `api` gets certificates from `issuer`.
fn keys(issuer: &str, web: &str, api: &str) -> String {
    format!(
        "service = [{{ name = 'issuer', replicas = 1{issuer} }}, {{ name = 'web'{web} }}, \
         {{ name = 'api', certificate-from = 'issuer'{api} }}]"
    )
}

#[test]
fn outage_of_the_issuer_fails_only_connections_that_open_after_the_expiry() {
    let run = |age: &str, lifetime: &str| {
        let web = format!(", connection = 'pinned', connection-age = '{age}'");
        let api = format!(", certificate-lifetime = '{lifetime}'");
        shop(130, &keys("", &web, &api), &[ISSUER_HANGS])
    };
    assert_eq!(run("5s", "24h").severity, Severity::Ok);
    let hidden = run("none", "1m");
    assert_eq!(hidden.severity, Severity::Ok);
    assert_eq!(state(&hidden, StateKind::CertificateExpired).expect("a state").subject, "api");

    let failed = run("5s", "1m");
    assert_eq!(failed.severity, Severity::Total);
    assert!(tells(&failed, StateKind::CertificateExpired));
    assert!(failed.accounts[0].chains[0].links.iter().any(|link| link.kind == "step.pause"));
    assert!((100.0..115.0).contains(&last_failure(&failed)), "{}", last_failure(&failed));
}

#[test]
fn restarted_pod_gets_no_certificate_while_its_issuer_hangs() {
    let restart = (5, "'delete'\nobject = 'pods'\nselector = 'app=api'");
    let outcome = shop(80, &keys("", "", ""), &[ISSUER_HANGS, restart]);
    assert_eq!(outcome.severity, Severity::Total);
    assert!(tells(&outcome, StateKind::CertificateMissing));
}

#[test]
fn issuer_with_an_issuer_of_its_own_renews_in_time() {
    let lifetime = ", certificate-lifetime = '1m'";
    let (issuer, web) = (
        format!(", certificate-from = 'web'{lifetime}"),
        ", connection = 'pinned', connection-age = '5s'",
    );
    let outcome = shop(120, &keys(&issuer, web, ""), &[]);
    assert_eq!(outcome.severity, Severity::Ok);
    assert_eq!(state(&outcome, StateKind::CertificateExpired), None);
}

#[test]
fn certificate_keys_that_cannot_act_are_refused() {
    for (keys, expected) in [
        ("service = [{ name = 'web', certificate-from = 'apy' }]", "`apy` is unknown"),
        ("service = [{ name = 'web', certificate-from = 'web' }]", "from itself"),
        (&keys(", certificate-from = 'api'", "", ""), "from itself"),
        ("service = [{ name = 'web', certificate-lifetime = '1s' }]", "a duration from \"1m\""),
        ("service = [{ name = 'dns', role = 'dns', certificate-from = 'api' }]", "not modelled"),
        (
            "remove = 'manifests'\nservice = [{ name = 'web', certificate-lifetime = '1m' }, { name = 'api', replicas = 1 }]",
            "the built-in mesh has no TLS",
        ),
    ] {
        let found = Variant::of("shop", keys, &[]).diagnostics();
        assert!(found.contains(expected), "{keys}: {found}");
    }
}
