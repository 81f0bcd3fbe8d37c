//! Programs that report assertions as the SDKs of Antithesis do.

use anatomy_cluster::{Chaos, Result, Sim, sim};

use crate::{assert_contains, shell_on};

const REPORT: &str = r#"report() { printf '{"antithesis_assert": {"assert_type": "%s", "display_type": "%s",
    "message": "m", "condition": %s, "hit": true, "must_hit": true}}\n' $1 $1 $2 | tr -d '\n'; echo; }"#;

async fn report(sim: Sim, command: &str) -> Result {
    let script = format!("{REPORT}\n({command}) > $ANTITHESIS_SDK_LOCAL_OUTPUT");
    shell_on(sim, "app", &script).await.map(drop)
}

#[test]
fn false_always_fails_the_run_and_an_unreadable_report_is_inconclusive() {
    require!();
    sim().run(async |sim| report(sim, "report always true; report sometimes false").await);
    for (command, expected) in [
        ("report always false", "always `m` fails in app"),
        ("echo nonsense", "inconclusive: an assertion of app cannot be read"),
    ] {
        assert_contains(
            sim().try_run(async |sim| report(sim, command).await).unwrap_err(),
            expected,
        );
    }
}

#[test]
fn search_fails_unless_some_run_meets_a_sometimes() {
    require!();
    let search = |seconds: u32| {
        sim().budget(10).try_search(async |sim| {
            report(sim, "true").await?;
            sim.chaos("app", &[Chaos::Pause]);
            let is_late =
                format!("[ $(($(date +%s) - start)) -gt {seconds} ] && echo true || echo false");
            report(sim, &format!("start=$(date +%s); sleep 5; report sometimes $({is_late})")).await
        })
    };
    assert_contains(search(20).unwrap(), "runs that met sometimes `m`: ");
    assert_contains(search(900).unwrap_err(), "no run met sometimes `m`");
}
