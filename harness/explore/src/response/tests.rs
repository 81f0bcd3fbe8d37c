//! Policies and variants, tested on a simulated incident in which some help and one makes it worse.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::unsafe_action::UnsafeControlAction;
use super::*;
use crate::fixtures::response::{compare, stand_in};
use crate::fixtures::{folder, monzo};
use crate::runs::{NoProgress, RunCache, Runs};
use harness_scenario::{self as scenario, Kind, Source};
use harness_scenario::{Outcome, Request, Scenario};

#[test]
fn built_in_policies_are_valid_and_include_the_recorded_response() {
    let policies = policy::built_in(&monzo());
    let names: Vec<&str> = policies.iter().map(|policy| policy.name.as_str()).collect();
    let expected = [
        "hands off",
        "roll back only",
        "restart every proxy",
        "canary, then stop",
        "restart the apiservers first",
        "delete empty Services first",
        "wait and diagnose",
    ];
    assert_eq!(names, expected);
    let base = monzo().defaults();
    for policy in &policies {
        policy.settings(&monzo(), &base).expect(&policy.name);
    }
    assert_eq!(policies[6].settings(&monzo(), &base), Ok(base), "the recorded response");
}

#[test]
fn human_factor_outside_a_policy_is_off() {
    let settings = policy::built_in(&monzo())[0].settings(&monzo(), &monzo().defaults());
    let settings = settings.expect("hands off");
    let human = ["ledger-rollback", "mesh-restart", "apiserver-restart", "delete-empty-service"];
    assert!(human.iter().all(|factor| settings.level(factor) == "off"));
    assert_eq!(settings.level("ledger-deploy"), "on");
}

#[test]
fn invalid_policy_is_rejected_with_the_allowed_values() {
    let policy = |factor: &str, level: &str| Policy {
        name: "mine".to_owned(),
        doc: String::new(),
        set: BTreeMap::from([(factor.to_owned(), level.to_owned())]),
    };
    let error = |policy: Policy| policy.settings(&monzo(), &monzo().defaults()).expect_err("wrong");
    let no_factor = error(policy("linkerd", "1.0.0"));
    assert!(no_factor.contains("`linkerd` is not a `human` factor; allowed: ledger-rollback"));
    assert!(error(policy("mesh-restart", "soon")).contains("has no level `soon`"));
    assert!(error(policy("mesh-restart", "forced@9 o'clock")).contains("is not a time"));
}

#[test]
fn policy_files_load_in_order_and_mistakes_have_a_line() {
    let folder = folder("compare");
    std::fs::create_dir_all(&folder).expect("a folder");
    let error = policy::of_folder(&folder).expect_err("an empty folder");
    assert!(error.to_string().contains("no .toml file"), "{error}");
    let write = |name: &str, text: &str| std::fs::write(folder.join(name), text).expect("room");
    write("b.toml", "[[policy]]\nname = \"b\"\n");
    write("a.toml", "[[policy]]\nname = \"a\"\n[policy.set]\nmesh-restart = \"off\"\n");
    let names: Vec<_> =
        policy::of_folder(&folder).expect("two").into_iter().map(|p| p.name).collect();
    assert_eq!(names, ["a", "b"]);
    write("c.toml", "[[policy]]\nname = \"c\"\nsets = 1\n");
    let error = policy::of_folder(&folder).expect_err("a wrong key").to_string();
    assert!(error.contains("c.toml") && error.contains("line 3"), "{error}");
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn comparison_finds_helpful_and_harmful_policies_with_p_values() {
    let comparison = compare(&policy::built_in(&monzo())).expect("a comparison");
    assert_eq!(comparison.seeds, [1, 5, 9, 13, 17, 21, 25, 29, 33, 37]);
    let of = |name: &str| {
        comparison
            .standings
            .iter()
            .find(|one| one.policy.name == name)
            .expect("the result of a policy")
    };
    let (idle, real) = (of("hands off"), of("wait and diagnose"));
    let (blind, first) = (of("restart every proxy"), of("restart the apiservers first"));
    assert_eq!((idle.total.hits, real.total.hits, blind.total.hits), (0, 10, 10));
    assert_eq!(idle.escalation, Some(1.0));
    assert!(real.escalation.is_some_and(|ratio| ratio > 1.5), "{:?}", real.escalation);
    assert!(blind.lost_seconds > real.lost_seconds && first.lost_seconds < idle.lost_seconds);
    assert_eq!((idle.median, blind.median), (None, None));
    assert!(real.median.is_some_and(|at| (4861.0..4900.0).contains(&at)));
    assert!(first.recovery_p.is_some_and(|p| p < 0.05) && real.total_p < 0.05);
    assert_eq!(real.pairs.after_only, 10, "every seed has a total outage only with the response");
    assert!(comparison.standings.is_sorted_by_key(|one| one.lost_seconds as i64));
    assert!(real.lost_range.0 <= real.lost_seconds && real.lost_seconds <= real.lost_range.1);
    assert!(first.lost_p < 0.05 && comparison.best_p.is_some_and(|p| (0.0..=1.0).contains(&p)));
}

#[test]
fn seeds_without_the_rare_event_are_an_error() {
    let (scenario, folder) = (monzo(), folder("compare"));
    let cache = RunCache::open(&folder, &scenario, "build").expect("a cache");
    let runs = Runs::new(cache, stand_in, 2, &NoProgress);
    let policies = policy::built_in(&scenario);
    let error =
        compare_policies(&runs, &scenario.defaults(), &policies, 2..5).expect_err("no seed");
    assert!(error.contains("did not occur with any of the 3 seeds"), "{error}");
    std::fs::remove_dir_all(&folder).expect("the folder");
}

fn source(name: &str) -> Source {
    scenario::source(name).expect("the built-in text")
}

/// Returns the scenario and its variants with default settings.
fn of(source: &Source) -> (Arc<Scenario>, Vec<Variant>) {
    let scenario = Arc::new(source.parse().unwrap_or_else(|error| panic!("{error}")));
    let found = variants(source, &scenario, &scenario.defaults());
    (scenario, found)
}

#[test]
fn operator_steps_have_variants_of_all_four_kinds() {
    let (_, found) = of(&source("monzo-2017"));
    let of = |factor: &str, control_action: UnsafeControlAction| {
        found
            .iter()
            .filter(|one| one.factor == factor && one.control_action == control_action)
            .count()
    };
    for factor in ["ledger-rollback", "mesh-restart", "apiserver-restart", "delete-empty-service"] {
        assert_eq!(of(factor, UnsafeControlAction::NotDone), 1, "{factor}");
        assert!(of(factor, UnsafeControlAction::WrongTime) >= 2, "{factor}");
    }
    assert_eq!(of("ledger-rollback", UnsafeControlAction::WrongTarget), 1);
    assert_eq!(of("mesh-restart", UnsafeControlAction::WrongTarget), 1);
    assert_eq!(of("mesh-restart", UnsafeControlAction::WrongLength), 3);
    assert_eq!(of("apiserver-restart", UnsafeControlAction::WrongTarget), 2);
    assert_eq!(of("delete-empty-service", UnsafeControlAction::WrongTarget), 1);
}

#[test]
fn variants_of_built_in_scenarios_are_valid_and_distinct() {
    let mut human = 0;
    for (name, _) in scenario::BUILT_IN {
        let source = source(name);
        let (scenario, found) = of(&source);
        let steps = scenario.acts.iter().flat_map(|act| &act.steps);
        for factor in steps.filter_map(|step| step.factor.as_ref()) {
            let is_it = |known: &scenario::Factor| known.name == *factor;
            if !scenario.factors.iter().any(|known| is_it(known) && known.kind == Kind::Human) {
                continue;
            }
            human += 1;
            for way in [UnsafeControlAction::NotDone, UnsafeControlAction::WrongTime] {
                let has = |one: &Variant| one.factor == *factor && one.control_action == way;
                assert!(found.iter().any(has), "{name}: {factor}, {way:?}");
            }
        }
        for (n, one) in found.iter().enumerate() {
            let variant = one.changed.as_ref().map_or(&scenario, |(_, changed)| changed);
            if let Some((text, changed)) = &one.changed {
                let again = text.parse().unwrap_or_else(|error| panic!("{name}: {error}"));
                assert_eq!(again.hash, changed.hash);
                assert_ne!(again.hash, scenario.hash);
                assert_eq!(again.factors.len(), scenario.factors.len());
            }
            // Its replay command must accept the settings.
            let mut settings = variant.defaults();
            for (factor, level) in one.settings.non_defaults(variant) {
                let set = settings.set(variant, &format!("{factor}={level}"));
                assert_eq!(set, Ok(()), "{name}: {}", one.what);
            }
            let key = |one: &Variant| {
                (one.changed.as_ref().map(|(_, text)| text.hash), one.settings.clone())
            };
            assert!(found[..n].iter().all(|other| key(other) != key(one)), "{name}: {}", one.what);
        }
    }
    assert_eq!(
        human, 21,
        "steps of monzo 4, monzo-short 4, grpc-quota 1, endpoints-null 1, zone-loss 4, \
         openai 3, jetstack 2, turnitin 1, zalando 1"
    );
}

/// Returns a built-in scenario with one operator step after two minutes.
fn with_a_step(of: &str, act: &str, symptom: &str, keys: &str) -> Source {
    let mut source = source(of);
    source.text += &format!(
        "\n[[step]]\nact = \"{act}\"\nat = \"+2m\"\nactor = \"on-call\"\n{keys}\n\
         symptom = \"{symptom}\"\nfactor = \"human\"\n\n\
         [[factor]]\nname = \"human\"\nkind = \"human\"\nlevels = [\"reactive\", \"off\", \"forced\"]\n"
    );
    source
}

/// Returns the kinds of variants that depend on the action: `t` for a wrong target, `l` for a wrong
/// length.
fn kinds_of(source: &Source) -> String {
    let (_, found) = of(source);
    let has = |control_action: UnsafeControlAction| {
        found.iter().any(|one| one.control_action == control_action)
    };
    assert!(
        has(UnsafeControlAction::NotDone) && has(UnsafeControlAction::WrongTime),
        "{}",
        source.text
    );
    let letters =
        [(UnsafeControlAction::WrongTarget, 't'), (UnsafeControlAction::WrongLength, 'l')];
    letters
        .iter()
        .filter(|(control_action, _)| has(*control_action))
        .map(|(_, letter)| letter)
        .collect()
}

#[test]
fn each_bank_action_has_the_expected_kinds_of_variants() {
    for (keys, kinds) in [
        ("action = \"deploy\"\nservice = \"ledger\"\nversion = \"v2\"", "t"),
        ("action = \"deploy\"\nservice = \"new\"\nversion = \"v1\"\nreplicas = 4", "l"),
        ("action = \"rollback\"\nservice = \"edge\"", "t"),
        ("action = \"scale\"\nservice = \"ledger\"\nreplicas = 0", "tl"),
        ("action = \"restart-mesh\"\nwithin = \"36m\"", "tl"),
        ("action = \"restart-apiservers\"", "t"),
        ("action = \"report\"", ""),
        ("action = \"delete-empty-services\"", "t"),
        ("action = \"etcd-upgrade\"\nversion = \"3.2.9\"", "t"),
        ("action = \"etcd-grow\"\nmembers = 9", "l"),
        ("action = \"etcd-rolling-restart\"", "t"),
        ("action = \"power-off\"\non = \"node-4\"", "tl"),
        ("action = \"kill\"\non = \"zone b\"", "tl"),
        ("action = \"partition\"\nfrom = \"master-1\"\nto = \"etcd-2\"\nduration = \"90s\"", "tl"),
        ("action = \"heal\"", "l"),
    ] {
        let source = with_a_step("ordinary-day", "afternoon", "journeys-failing", keys);
        assert_eq!(kinds_of(&source), kinds, "{keys}");
    }
}

#[test]
fn each_etcd_action_has_the_expected_kinds_of_variants() {
    for (keys, kinds) in [
        ("action = \"power-off\"\non = \"member 1\"", "tl"),
        ("action = \"power-on\"\non = \"all\"", "l"),
        ("action = \"kill\"\non = \"the leader\"", "tl"),
        ("action = \"pause\"\non = \"a follower\"\nduration = \"250ms\"", "tl"),
        ("action = \"partition\"\nfrom = \"the leader\"\nto = \"a follower\"", "tl"),
        ("action = \"partition\"\nfrom = \"zone a\"\nto = \"zone b\"\none-way = true", "tl"),
        ("action = \"slow-link\"\nfrom = \"all\"\nto = \"member 2\"\namount = \"50ms\"", "tl"),
        (
            "action = \"slow-disk\"\non = \"2 running members\"\namount = \"2s\"\nduration = \"1m\"",
            "tl",
        ),
        ("action = \"disk-full\"\non = \"the largest zone\"", "tl"),
        ("action = \"disk-error\"\non = \"member 2\"\nduration = \"90s\"", "tl"),
        ("action = \"clock-skew\"\non = \"zone c\"\namount = \"5s\"", "tl"),
        ("action = \"heal\"", "l"),
        ("action = \"etcd-replace\"\non = \"member 2\"", "tl"),
        ("action = \"remove-silent-members\"", "tl"),
        ("action = \"replace-silent-members\"", "tl"),
        ("action = \"put\"\nmember = \"the leader\"", "t"),
        ("action = \"get\"\nmember = \"all\"\nserializable = true", "t"),
        ("action = \"audit\"", ""),
        ("action = \"chaos\"\nwithin = \"30s\"", "l"),
        ("action = \"etcd-upgrade\"\nversion = \"3.4\"", "t"),
        ("action = \"etcd-grow\"\nmembers = 6", "l"),
        ("action = \"etcd-rolling-restart\"", "l"),
    ] {
        let source = with_a_step("quiet-etcd", "quiet", "members-silent", keys);
        assert_eq!(kinds_of(&source), kinds, "{keys}");
    }
}

#[test]
fn wrong_target_is_similar_to_the_right_one() {
    let similar_target = |keys: &str| {
        let source = with_a_step("quiet-etcd", "quiet", "members-silent", keys);
        let (_, found) = of(&source);
        let wrong =
            found.into_iter().filter(|one| one.control_action == UnsafeControlAction::WrongTarget);
        wrong.map(|one| one.what).collect::<Vec<_>>()
    };
    let kill = |on: &str| similar_target(&format!("action = \"kill\"\non = \"{on}\""));
    assert_eq!(kill("zone a"), ["zone b instead of zone a"]);
    assert_eq!(kill("the largest zone"), ["zone c instead of the largest zone"]);
    assert_eq!(kill("member 1"), ["member 2 instead of member 1"]);
    assert_eq!(kill("member 7"), ["member 1 instead of member 7"]);
    assert_eq!(kill("3 running members"), ["the leader instead of 3 running members"]);
    assert_eq!(kill("the leader"), ["a follower instead of the leader"]);
    assert_eq!(kill("all"), [""; 0]);
    let cut = |from: &str, to: &str| {
        similar_target(&format!("action = \"partition\"\nfrom = \"{from}\"\nto = \"{to}\""))
    };
    assert_eq!(cut("zone c", "zone b"), ["zone a instead of zone b"]);
    // The wrong group must differ from the other side of the partition.
    assert_eq!(cut("the leader", "a follower"), ["all instead of a follower"]);
}

#[test]
fn variants_of_a_machine_are_another_of_its_kind_and_its_zone() {
    let keys = "action = \"power-off\"\non = \"node-5\"";
    let (_, found) = of(&with_a_step("ordinary-day", "afternoon", "journeys-failing", keys));
    let depends_on_action = |one: &&Variant| {
        matches!(
            one.control_action,
            UnsafeControlAction::WrongTarget | UnsafeControlAction::WrongLength
        )
    };
    let texts: Vec<&str> =
        found.iter().filter(depends_on_action).map(|one| one.what.as_str()).collect();
    assert_eq!(texts, ["node-1 instead of node-5", "zone b instead of node-5"]);
}

#[test]
fn variant_of_a_target_with_a_factor_sets_another_level() {
    let keys = "action = \"etcd-replace\"\non = \"member {member}\"";
    let mut source = with_a_step("quiet-etcd", "quiet", "members-silent", keys);
    source.text +=
        "\n[[factor]]\nname = \"member\"\nkind = \"environment\"\nlevels = [\"2\", \"4\"]\n";
    let (_, found) = of(&source);
    let mut wrong =
        found.iter().filter(|one| one.control_action == UnsafeControlAction::WrongTarget);
    let wrong = wrong.next().expect("another member");
    assert_eq!((wrong.settings.level("member"), wrong.changed.is_none()), ("4", true));
}

#[test]
fn variants_of_a_disabled_step_enable_it() {
    let (scenario, found) = of(&source("zone-loss-9"));
    let of = |control_action: UnsafeControlAction| {
        let is = move |one: &&Variant| {
            one.factor == "remove-silent" && one.control_action == control_action
        };
        found.iter().filter(is).collect::<Vec<_>>()
    };
    assert!(
        of(UnsafeControlAction::WrongTarget)
            .iter()
            .all(|one| one.settings.level("remove-silent") == "reactive")
    );
    let wrong: Vec<&str> =
        of(UnsafeControlAction::WrongTarget).iter().map(|one| one.what.as_str()).collect();
    let leader = "the leader is replaced instead";
    assert_eq!(wrong, [format!("{leader} (step 1 of 2)"), format!("{leader} (step 2 of 2)")]);
    // The act begins 50 s before the first step and ends five minutes after it, so the step moves
    // by half of these times.
    let times: Vec<_> = of(UnsafeControlAction::WrongTime)
        .iter()
        .filter_map(|one| one.settings.start_override("remove-silent"))
        .collect();
    assert_eq!(times, ["12:00:25", "12:03:25"]);
    assert_eq!(of(UnsafeControlAction::NotDone).len(), 3, "both steps together, and each alone");
    assert_eq!(scenario.defaults().level("remove-silent"), "off");
}

#[test]
fn variants_with_the_same_text_and_settings_are_merged() {
    let step = |act: &str| {
        format!(
            "\n[[step]]\nact = \"{act}\"\nat = \"+72s\"\nactor = \"on-call\"\naction = \"heal\"\n\
             symptom = \"members-silent\"\nfactor = \"human\"\n"
        )
    };
    let mut source = source("growth");
    source.text += &(step("three") + &step("four"));
    source.text +=
        "\n[[factor]]\nname = \"human\"\nkind = \"human\"\nlevels = [\"reactive\", \"off\"]\n";
    let (_, found) = of(&source);
    let left_out = found.iter().filter(|one| one.control_action == UnsafeControlAction::NotDone);
    let (settings, texts): (Vec<_>, Vec<_>) = left_out.partition(|one| one.changed.is_none());
    // One level applies to both acts; each act has its own step.
    assert_eq!((settings.len(), texts.len()), (1, 2));
    assert!(
        found.iter().all(|one| one.control_action != UnsafeControlAction::WrongTime),
        "no setting moves steps of two acts"
    );
}

/// The same as [`stand_in`], with a digest that depends on the result.
fn with_digest(request: &Request) -> Result<Outcome, String> {
    let mut outcome = stand_in(request)?;
    let text = format!("{} {:?}", outcome.severity.name(), outcome.phases);
    outcome.digest = format!("{:032x}", xxhash_rust::xxh3::xxh3_128(text.as_bytes()));
    Ok(outcome)
}

#[test]
fn variants_with_the_same_runs_are_reported_once_sorted_by_loss() {
    let (scenario, folder, source) = (monzo(), folder("compare"), source("monzo-2017"));
    let open = |scenario: &Arc<Scenario>| {
        let cache = RunCache::open(&folder, scenario, "build").expect("a cache");
        Ok::<_, String>(Runs::new(cache, with_digest, 2, &NoProgress))
    };
    let runs = open(&scenario).expect("runs");
    let texts = folder.join("variants");
    let results = evaluate_variants(&runs, &open, &source, &scenario.defaults(), &[1, 5], &texts);
    let results = results.expect("results");
    assert!(results.is_sorted_by(|a, b| a.lost_seconds >= b.lost_seconds));
    let idle = results.iter().find(|one| {
        one.factor == "mesh-restart" && one.control_action == UnsafeControlAction::NotDone
    });
    let idle = idle.expect("a variant with an effect");
    assert!(idle.ratio.is_some_and(|ratio| ratio < 1.0) && idle.total.hits == 0, "{idle:?}");
    // The outage is total until the empty Service is deleted, so keeping it costs the most.
    assert_eq!((results[0].factor.as_str(), results[0].total.hits), ("delete-empty-service", 2));
    let named: usize = results.iter().map(|one| 1 + one.same_as.len()).sum();
    let all = variants(&source, &scenario, &scenario.defaults()).len();
    assert!(results.len() < named && named < all, "{} {named} {all}", results.len());
    let written = std::fs::read_dir(&texts).expect("the changed scenarios");
    let written = written
        .filter(|it| it.as_ref().expect("an entry").path().extension() == Some("toml".as_ref()));
    let read =
        written.map(|entry| scenario::find(&entry.expect("a file").path().to_string_lossy()));
    let read: Vec<_> = read.collect::<Result<_, _>>().expect("valid files");
    assert!(read.len() >= 5, "{}", read.len());
    std::fs::remove_dir_all(&folder).expect("the folder");
}

#[test]
fn variant_with_forbidden_settings_is_skipped_and_reported() {
    fn allowed(request: &Request) -> Result<Outcome, String> {
        match request.scenario.forbidden(&request.settings) {
            None => with_digest(request),
            Some(constraint) => Err(constraint.to_string()),
        }
    }
    let (folder, mut source) = (folder("compare"), source("monzo-2017"));
    source.text += "\n[[constraint]]\nforbid = { mesh-restart = \"canary\", standin = \"on\" }\n";
    let scenario = Arc::new(source.parse().expect("a valid scenario"));
    let open = |scenario: &Arc<Scenario>| {
        let cache = RunCache::open(&folder, scenario, "build").expect("a cache");
        Ok::<_, String>(Runs::new(cache, allowed, 2, &NoProgress))
    };
    let runs = open(&scenario).expect("runs");
    let texts = folder.join("variants");
    let results = evaluate_variants(&runs, &open, &source, &scenario.defaults(), &[1], &texts);
    assert!(results.is_ok_and(|results| !results.is_empty()));
    let canary = "mesh-restart too short or too long: stopped after the first if that one fails";
    let forbidden = "mesh-restart=canary and standin=on together";
    assert_eq!(runs.skipped(), [format!("{canary}: {forbidden}")]);
    std::fs::remove_dir_all(&folder).expect("the folder");
}
