//! What the results and the cache keep to themselves.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::{KILL_AT_THE_READ, Project, after};

#[track_caller]
fn assert_hidden(project: &Project, printed: String) {
    for text in [printed, project.read("r.json"), project.read("r.xml")] {
        assert!(!text.contains("hunter"), "{text}");
    }
}

#[test]
fn results_hide_the_secrets_of_the_command_line() {
    let Some(project) = Project::new("get 'key?api_key=hunter1'; echo \"$@\"; exit 1") else {
        return;
    };
    let line = "anatomy search --program 'api=API_TOKEN=hunter2 python3 store.py' --env DB=postgres://u:hunter3@db/x \
                --env STRIPE_API_KEY=hunter4 --env DB_PASS=hunter5 --replay 'no faults' --json r.json --junit r.xml \
                -- sh suite.sh '{\"password\": \"hunter6\"}' --password hunter7 -u ann:hunter8 \
                -H 'Cookie: session=hunter9' -H 'X-API-Key: hunter'";
    let expected = ["postgres://u:***@db/x", "-u 'ann:***'", "# replace each *** by its secret"];
    assert_hidden(&project, project.run(line, 1, &expected));
    // The result of a wrong use has the command line too.
    project.run(&line.replace("--replay", "--faults none --replay"), 2, &["unknown fault"]);
    assert!(!project.read("r.xml").contains("hunter"));
}

#[test]
#[ignore = "slow"]
fn value_of_a_secret_is_hidden_without_its_name() {
    let suite = r#". ./.env; one=hunter-$(echo two); put $key tea >/dev/null
        call -H "Authorization: Bearer $one-3" -o /dev/null localhost:8000/started
        [ "$(get $key)" = tea ] || {
            echo "FAIL: postgres has lost $API_KEY"; echo "$one-3 $PGPASSWORD redis://:$one@cache"; exit 1; }"#;
    let Some(project) = Project::new(suite) else { return };
    project.write(".env", "API_KEY='hunter-one'\n");
    let options = format!(
        "--env PGPASSWORD=postgres --replay '{KILL_AT_THE_READ}' --accept --json r.json --junit r.xml"
    );
    let expected = ["wrong answer: FAIL: postgres has lost ***", "*** postgres redis://:***@cache"];
    assert_hidden(&project, project.search("forgets", &options, 0, &expected));
    assert!(!project.read("anatomy.accepted.toml").contains("hunter"));
}

#[test]
fn replay_command_keeps_its_schedule_and_an_old_state_directory_is_closed() {
    let Some(project) = Project::new(super::WRITE_AND_READ) else { return };
    let mut command = project.command(&format!(
        "anatomy search --program 'api=python3 store.py forgets' --replay '{KILL_AT_THE_READ}' -- sh suite.sh"
    ));
    let state = project.0.path().join("state");
    fs::create_dir_all(state.join("cache")).expect("a directory");
    let output = command
        .env("A_TOKEN", "containing GET")
        .env("ANATOMY_STATE", &state)
        .env_remove("ANATOMY_DISKS");
    let text = String::from_utf8(output.output().expect("it starts").stdout).expect("text");
    assert!(after(&text, "replay with: ").contains(KILL_AT_THE_READ), "{text}");
    let mode = state.metadata().expect("it exists").permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
}
