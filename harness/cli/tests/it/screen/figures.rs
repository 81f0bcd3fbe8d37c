//! The times, counts and named causes of real runs, in every view.

use crate::bystanders::etcd_scenario;
use crate::cause_graph::words;
use crate::small::{Folder, succeed};

fn assert_in_order(page: &str, parts: &[&str]) {
    let mut rest = page;
    for part in parts {
        let found = rest.split_once(part);
        rest = found.unwrap_or_else(|| panic!("no {part:?} in its place: {page}")).1;
    }
}

#[test]
#[ignore = "slow"]
fn outage_does_not_end_before_its_fix() {
    assert_in_order(
        &words(&["run", "endpoints-null"]),
        &[
            "OUTAGE 14:01:00 to 14:03:00 (2 min), total from 14:01:30",
            "ROOT CAUSES according to the scenario's author (an input",
            "from [] to null, which breaks linkerd 0.9.1",
            "card-payment",
            "a fallback (Stand-in) approved",
            "[A] labels a cause",
            "scales savings-pots to 0 (root cause: empty Service)",
            "14:03:00 on-call deletes",
            "RECOVERED",
            "for 1 min 30 s from 14:01:30 to 14:03:00",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn report_has_one_duration_and_one_count() {
    let folder = Folder::new("report-dates");
    let [html, markdown] = ["report.html", "report.md"].map(|name| folder.path(name));
    succeed(&["report", "endpoints-null", "-o", &html, "--markdown", &markdown]);
    let html = folder.read("report.html");
    assert!(html.contains("From 14:01:30 to 14:03:00, every journey through the mesh was down."));
    assert!(html.contains("<dt>Outage</dt><dd>2 min</dd>"));
    for page in [html, folder.read("report.md")] {
        for text in [
            "14:01:00 to 14:03:00 (2 min), total from 14:01:30",
            "a total outage from 14:01:30",
            "for 2 min, 431 of ",
            "to 14:03:00: 431 of ",
            "431 of 1,162 in the whole run",
        ] {
            assert!(page.contains(text), "{text}");
        }
    }
}

/// The faults begin and end inside a bucket, and the requests fail at once, time out, or wait.
#[test]
#[ignore = "slow"]
fn outage_lies_between_its_fault_and_its_repair_wherever_they_fall() {
    let folder = Folder::new("exact-times");
    for (fault, start, fix) in [
        ("action = 'power-off'\non = 'all members'", 13, 92),
        ("action = 'power-off'\non = 'etcd-1, etcd-2'", 12, 104),
        ("action = 'pause'\non = 'all members'\nduration = '89s'", 13, 102),
    ] {
        let times = [start, fix].map(|seconds| format!("+{seconds}s"));
        let steps = [(&*times[0], fault), (&*times[1], "action = 'heal'")];
        let page = words(&["run", &etcd_scenario(&folder, 0, &steps)]);
        let headline =
            Vec::from_iter(page.split_once("seed 0 TOTAL OUTAGE ").expect(&page).1.split(' '));
        let [fix, latest] = [fix, fix + 10].map(|seconds| format!("12:01:{}", seconds - 60));
        assert!((&*fix..=&*latest).contains(&headline[2]), "{fault}: {page}");
        assert_eq!(headline[0], format!("12:00:{start}"), "{fault}: {page}");
    }
}

#[test]
#[ignore = "slow"]
fn outage_lasts_until_the_run_is_stopped() {
    let folder = Folder::new("stopped-outage");
    let off = "action = 'power-off'\non = 'etcd-1, etcd-2'";
    let page =
        words(&["run", &etcd_scenario(&folder, 0, &[("+13s", off)]), "--until", "12:01:35", "-v"]);
    let parts = [
        "to the end (1 min 22 s)",
        "failed, a total outage;",
        "for 1 min 22 s from 12:00:13 to 12:01:35",
    ];
    assert_in_order(&page, &parts);
}

#[test]
#[ignore = "slow"]
fn end_of_an_act_neither_extends_an_outage_nor_ends_its_cause() {
    let folder = Folder::new("two-acts");
    let scenario = "title = 'two acts'
        seed = 628
        time-zero = 2024-05-14T09:00:00Z
        world = 'etcd'
        cluster = { etcd-members = 4, zones = ['a', 'b'] }
        act = [
            { name = 'first', starts = '09:00', ends = '09:01' },
            { name = 'rest', starts = '10:01', ends = '10:03' },
        ]
        step = [
            { act = 'first', at = '09:00:07', actor = 'chance', action = 'disk-full', on = 'all', duration = '45s' },
            { act = 'first', at = '09:00:15', actor = 'on-call', action = 'pause', on = 'zone a', duration = '3600s' },
        ]
        workload.patience = '5s'
        workload.journey = [
            { name = 'stale-reads', entry = 'serializable-read', critical = true, objective = 0.99, quorum = false, rate = 0.3 },
        ]";
    folder.write("acts.toml", scenario);
    let page = words(&["run", &folder.path("acts.toml")]);
    assert_in_order(&page, &["09:00:20 to 09:01:00", "stale-reads for 40 s", "from 10:01:00"]);
    assert!(!page.contains("has a quorum again"), "{page}");
}

#[test]
#[ignore = "slow"]
fn story_has_the_dead_connections_and_why_they_end() {
    let parts =
        ["etcd-3 is without power", "dead connections to etcd-3", "TCP gives up", "RECOVERED"];
    assert_in_order(&words(&["run", "grafana-2020"]), &parts);
    let fixed = words(&["run", "grafana-2020", "--set", "etcd-keepalive=on"]);
    assert!(!fixed.contains("dead connection") && !fixed.contains("TCP gives up"), "{fixed}");
}
