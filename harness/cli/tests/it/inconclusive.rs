//! The analyses of a scenario in which one step wipes a set, and only a restart lets a client see that.

use super::real_programs::can_run;
use crate::small::{Folder, parse};

const WIPE: &str = r#"
title = "Wipe and restart"
world = "machines"
time-zero = 2026-01-01T12:00:00Z
act = [{ name = "day", starts = 2026-01-01T12:00:00Z, ends = "+5s" }]
machine = [{ name = "m", command = "sleep 1000" }, { name = "n" }]
factor = [
  { name = "wipe", kind = "fault", levels = ["on", "off"] },
  { name = "restart", kind = "fault", levels = ["on", "off"] },
]
step = [
  { act = "day", at = "+1s", actor = "ops", action = "command", on = "n", command = "rm up; : > set", factor = "wipe" },
  { act = "day", at = "+3s", actor = "ops", action = "command", on = "n", command = "touch up", factor = "restart" },
]
[[client]]
on = "n"
command = '''
op() { printf '{"type": "%s", "f": "%s", "value": %s}\n' "$@"; }
echo 1 > set; touch up; op invoke add 1; op ok add 1
sleep 8; op invoke read null; [ -e up ] && op ok read "[$(cat set)]"; sleep 1000'''
"#;

#[test]
#[ignore = "slow"]
fn omitted_restart_is_inconclusive_and_not_a_fix() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("wipe");
    folder.write("s.toml", WIPE);
    let page = folder.output("explain s.toml --necessity-seeds 1 --json=found", 0);
    assert_eq!(page.matches("prevents it").count(), 1, "{page}");
    let found = parse(&folder.read("found"));
    assert_eq!(found["but_for"][1]["role"], "inconclusive");
    assert_eq!(found["necessity"][1]["necessity"]["runs"], 0);
    assert!(found["inconclusive_runs"][0]["replay"].to_string().contains("restart=off"));

    let page = folder.output("cutsets s.toml --target data-loss", 0);
    assert!(page.contains("without wipe") && !page.contains("without restart"), "{page}");
    assert!(page.contains("no read of the set"), "{page}");

    folder.output("report s.toml --explanation .anatomy --cutsets .anatomy -o page", 1);
    let page = folder.read("page");
    assert!(page.contains("<td>inconclusive</td>") && page.contains("inconclusive runs, such as"));

    assert!(folder.output("cover s.toml -o cover", 0).contains("inconclusive  restart=off"));
    assert_eq!(folder.read("cover").matches("\"inconclusive\"").count(), 1);

    // The second sweep reads the rows of the first.
    let sweep = "sweep s.toml --seeds 1 -o rows";
    for (line, status) in [(sweep, 1), (sweep, 1), ("explain s.toml --verbose", 0)] {
        let page = folder.output(&format!("{line} --set restart=off"), status);
        assert!(page.contains("1 inconclusive run") && !page.contains(" ok"), "{page}");
    }
}
