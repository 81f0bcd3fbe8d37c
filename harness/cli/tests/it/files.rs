//! Scenario files of users: `anatomy new`, encodings, and the commands that the output contains.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::program::{anatomy, assert_rejected};

const ETCD: &str = include_str!("../releases/c2033d1/etcd.toml");

/// Returns an empty folder for one test.
fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("files").join(name);
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).expect("a folder");
    folder
}

fn write(folder: &Path, name: &str, content: impl AsRef<[u8]>) -> String {
    std::fs::write(folder.join(name), content).expect("a file");
    folder.join(name).to_string_lossy().into_owned()
}

fn succeed(arguments: &[&str]) -> String {
    let output = anatomy(arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn new_writes_a_valid_file_and_never_overwrites_one() {
    let name = folder("new").join("mine").to_string_lossy().into_owned();
    let file = format!("{name}.toml");
    succeed(&["new", &name]);
    let checked = succeed(&["check", &file]);
    assert!(checked.contains("2 steps") && !checked.contains("assumed"), "{checked}");
    assert_rejected(&["new", &file, "--from", "zone-loss-9"], &["mine.toml already exists"]);
    for folder in ["", ".", "..", "sub/", "sub/.."] {
        assert_rejected(&["new", folder], &["is not a valid scenario name"]);
    }
    assert_eq!(succeed(&["check", &file]), checked);
    assert_rejected(&["new", &format!("{name}-2"), "--from", "zone-los-9"], &["`zone-loss-9`?"]);
    assert!(!Path::new(&format!("{name}-2.toml")).exists());
}

#[test]
fn new_copies_a_scenario_with_the_file_that_it_includes() {
    let (here, there) = (folder("copy-from"), folder("copy-to"));
    let path = |name: &str| there.join(name).to_string_lossy().into_owned();
    let day = harness_scenario::source("ordinary-day").expect("a built-in scenario").text;
    succeed(&["new", &path("day"), "--from", "ordinary-day"]);
    assert_eq!(std::fs::read_to_string(path("day.toml")).expect("the copy"), day);
    write(&here, "shop.toml", include_str!("../../../scenario/builtin/include/bank.toml"));
    let own = write(&here, "own.toml", day.replace("\"bank\"\n", "\"shop.toml\"\n"));
    succeed(&["new", &path("own"), "--from", &own]);
    assert!(succeed(&["check", &path("own.toml")]).contains("valid"));
}

#[test]
fn file_saved_on_windows_gives_the_same_run() {
    let folder = folder("windows");
    let windows = format!("\u{feff}{}", ETCD.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let digest = |content: &[u8]| {
        let json = succeed(&["run", &write(&folder, "mine.toml", content), "--json", "-"]);
        harness_scenario::Outcome::from_json(&json).expect("an outcome").digest
    };
    assert_eq!(digest(&utf16), digest(ETCD.as_bytes()));
}

#[test]
fn sh_executes_the_printed_replay_command() {
    let factor = "[[factor]]\nname = \"who\"\nkind = \"fault\"\nlevels = [\"all\", \"member 1\"]\n";
    let text = ETCD.replace("the largest zone", "{who}") + factor;
    let file = write(&folder("replay"), "it's  my $HOME.toml", text);
    let verdict = succeed(&["run", &file, "--quiet", "--set", "who=member 1"]);
    let (_, arguments) = verdict.split_once("anatomy replay").expect("a replay command");
    let command = format!("\"$0\" replay {}", arguments.lines().next().expect("a line"));
    let output = Command::new("sh")
        .args(["-c", &command, env!("CARGO_BIN_EXE_anatomy")])
        .env("ANATOMY_STATE", folder("replay-state"))
        .output()
        .expect("sh runs");
    assert!(output.stdout.starts_with(b"the same run"), "{command}: {output:?}");
}

#[test]
fn check_names_assumed_versions_and_list_shows_control_characters() {
    let text =
        ETCD.replace("A small", "\\u001b[31m").replace("starts =", "doc = \"\\u0007\"\nstarts =");
    let file = write(&folder("check"), "mine.toml", text);
    assert!(succeed(&["check", &file]).contains("assumed versions: etcd 3.4; set others in"));
    let listed = succeed(&["list", &file]);
    assert!(listed.contains("␛[31m etcd cluster") && listed.contains('␇'), "{listed}");
}

#[test]
fn success_ratio_is_one_number_for_a_period() {
    let file = write(&folder("ratio"), "mine.toml", ETCD);
    let ratio = |of: &str| succeed(&["run", &file, "--success-ratio", of]).trim().parse::<f64>();
    assert_eq!(ratio("writes"), Ok(0.0));
    assert!(ratio("writes@first-minute").is_ok_and(|ratio| 0.0 < ratio && ratio < 0.5));
    assert_rejected(&["run", &file, "--success-ratio", "write"], &["did you mean `writes`?"]);
}
