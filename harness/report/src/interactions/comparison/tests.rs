//! Tests of the wording, on comparisons that are built by hand.

use harness_explore::interactions::comparison::Change;

use super::*;

fn contrast(operation: Operation, before: &[f64], after: &[f64], is_worse: bool) -> Contrast {
    let [before, after] = [before, after].map(|losses| Measurement {
        loss: losses.iter().sum::<f64>() / losses.len() as f64,
        losses: losses.to_vec(),
        stays_down: losses[0] == 80.0,
        ..Measurement::default()
    });
    Contrast {
        operation,
        before,
        after,
        margin: 5.0,
        is_worse,
        accepted: None,
        unmeasured: None,
        why: Vec::new(),
        replay: None,
        worst_run: None,
    }
}

fn workload(name: &str, verdict: Verdict, changes: Vec<Change>) -> ComparedWorkload {
    ComparedWorkload {
        name: name.to_owned(),
        renamed_from: None,
        verdict,
        shares_node: false,
        shares_node_because: None,
        experiments: vec![
            contrast(Operation::Rollout, &[0.0; 2], &[0.5; 2], verdict == Verdict::Worse),
            contrast(Operation::Kill, &[1.0], &[5.0], false),
            contrast(Operation::Drain, &[9.0; 2], &[30.0, 2.0], false),
            contrast(Operation::PowerOff, &[80.0], &[80.0], false),
        ],
        changes,
    }
}

fn change(field: &str, untested: Option<&str>) -> Change {
    let mut change = Change::default();
    change.object = "deployment/web".to_owned();
    change.field = field.to_owned();
    change.text = "1 → 2".to_owned();
    change.untested = untested.map(str::to_owned);
    change.is_label = field.contains("labels");
    change
}

fn comparison(verdict: Verdict, changes: Vec<Change>) -> Comparison {
    let workloads =
        vec![workload("web", verdict, changes), workload("db", Verdict::Ok, Vec::new())];
    Comparison { scenario: "shop".to_owned(), workloads, ..Comparison::default() }
}

#[test]
fn each_rise_has_its_reason_and_unchanged_workloads_are_folded() {
    let comparison =
        comparison(Verdict::Worse, vec![change("a", None), change("b", Some("no reason"))]);
    insta::assert_snapshot!(anstream::adapter::strip_str(&terminal(&comparison)), @r"
    shop: 1 of 2 compared workloads is worse; 1 of 2 changes not tested

      workload  rollout    pod killed  node drained  node lost    verdict
      web       0 → 0.5 !  1 → 5       9 → 16        down → down  WORSE
      Mean seconds lost, before → after. Only ! marks a regression.
      down: the service never came back before the run ended.

      unchanged     db

    web
      rollout       0 s → 0.5 s lost (2 seeds). Any regular loss counts where there was none: 2 of 2
                    seeds have one
      pod killed    1 s → 5 s lost (1 seed). That is within the margin of 5 s
      node drained  9 s → 16 s lost (2 seeds). That passes, because it varies too much between seeds
      changed       deployment/web a: 1 → 2
      not tested    deployment/web b: 1 → 2; no reason
    ");
    let page = markdown(&comparison);
    let (open, folded) = page.split_once("<details>").expect(&page);
    assert!(!open.contains("| db |") && folded.contains("| db |"), "{page}");
}

#[test]
fn label_that_changes_on_several_objects_has_one_row() {
    let label = change("labels.version", None);
    let mut of_service = label.clone();
    of_service.object = "service/web".to_owned();
    let text = plain_workload(&workload("web", Verdict::Ok, vec![label, of_service]));
    assert!(
        text.starts_with("changed: deployment/web, service/web labels.version: 1 → 2\n"),
        "{text}"
    );
}

#[test]
fn headline_says_how_much_was_tested() {
    let image = change("image", Some("no reason"));
    let headlines = [
        vec![image.clone()],
        vec![image.clone(), change("labels.version", None)],
        vec![image, change("replicas", None)],
        vec![change("replicas", None)],
    ]
    .map(|changes| headline(&comparison(Verdict::Untested, changes)));
    insta::assert_snapshot!(headlines.join("\n"), @r"
    shop: nothing that changed was tested; nothing is worse in 2 compared workloads
    shop: nothing that changed was tested, except labels; nothing is worse in 2 compared workloads
    shop: nothing is worse in 2 compared workloads; 1 of 2 changes not tested
    shop: nothing is worse in 2 compared workloads
    ");
}

#[test]
fn deploy_that_was_already_stuck_is_not_called_tested() {
    let mut deploy = contrast(Operation::Deploy, &[0.0], &[0.0], false);
    let mut comparison = comparison(Verdict::Ok, vec![change("replicas", None)]);
    comparison.deploy = Some(deploy.clone());
    assert_eq!(headline(&comparison), "shop: nothing is worse in 2 compared workloads");
    deploy.before.blocked = Some("Multi-Attach".to_owned());
    comparison.deploy = Some(deploy);
    assert!(headline(&comparison).ends_with("; the deploy's loss was not tested"));
}

#[test]
fn names_and_reasons_stay_text_in_markdown() {
    let broken = Comparison {
        scenario: "<b>shop</b>".to_owned(),
        broken: Some("a | b\n# [c](d)".to_owned()),
        warnings: vec!["<i>db</i> loses data".to_owned()],
        ..Comparison::default()
    };
    let page = markdown(&broken);
    assert!(page.starts_with(r"**\<b\>shop\</b\>: this pull request does not start"), "{page}");
    assert!(page.contains(r"**Warning**: \<i\>db\</i\> loses data"), "{page}");
    let why = page.lines().find(|line| line.starts_with("- **why**")).expect(&page);
    assert!(why.starts_with(r"- **why**: a \| b") && why.ends_with(r"\# \[c\](d)"), "{page}");

    let mut accepted = comparison(Verdict::Accepted, vec![change("<u>", Some("<s>"))]);
    accepted.workloads[0].experiments[0].accepted = Some("</details>\n# <em>".to_owned());
    let page = markdown(&accepted);
    assert!(!["<u>", "<s>", "<em>", "\n# "].iter().any(|markup| page.contains(markup)), "{page}");
}
