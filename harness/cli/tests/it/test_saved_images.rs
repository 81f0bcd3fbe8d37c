//! `anatomy test --image` with the images that umoci and skopeo save.

use serde_json::json;
use test_support::requires;

use crate::real_programs::can_run;
use crate::test_command::Ended;
use crate::test_containers::{check_status, run_pod};

/// Returns the commands that build `image:1` with these options of `umoci config`. Its second layer removes a file.
fn build(options: &str) -> String {
    format!(
        r#"mkdir -p root/etc root/data && echo seed > root/data/seed && touch root/data/gone && chmod 700 root/data &&
        printf 'root:x:0:0::/root:\napp:x:1000:1500::/home/app:\n' > root/etc/passwd &&
        for it in /bin/sh /usr/bin/id /usr/bin/stat /usr/bin/sleep; do
            cp -L --parents $it $(ldd $it | grep -o '/[^ ]*') root; done && touch -d @1600000000 root/data/seed &&
        umoci init --layout image && umoci new --image image:1 && umoci insert --rootless --image image:1 root / &&
        umoci insert --rootless --image image:1 --whiteout /data/gone && umoci config --image image:1 {options} || exit"#
    )
}

#[test]
#[ignore = "slow"]
fn image_runs_in_each_form_that_skopeo_saves_and_with_each_compression() {
    if !["umoci", "skopeo", "xz"].into_iter().all(requires) || !can_run() {
        return;
    }
    let copy = "skopeo --insecure-policy --tmpdir . copy -q oci:image:1";
    let forms = [
        ("image", "true".to_owned()),
        ("image:1", "umoci config --image image:1 --tag 2 --config.cmd other".to_owned()),
        ("a", format!("{copy} dir:a")),
        ("a", format!("{copy} --dest-compress-format zstd oci-archive:a:1")),
        ("a", format!("{copy} --additional-tag app:2 docker-archive:a:app:1")),
        ("a.xz", format!("{copy} docker-archive:a && xz -0 a")),
    ];
    let build = build(
        "--config.entrypoint sh --config.cmd=-c --config.cmd 'echo /data/* $(stat -c %Y /data/seed)'",
    );
    for (path, save) in forms {
        run_pod(
            &format!("{build}\n{save}"),
            &format!("./{path}"),
            json!({ "containers": [{}] }),
            "",
        )
        .assert(0, &["| /data/seed 1600000000\n"]);
    }
}

#[test]
#[ignore = "slow"]
fn image_gives_its_user_volumes_variables_and_stop_signal() {
    if !requires("umoci") || !can_run() {
        return;
    }
    let text = "echo $(id -u) $(id -g) $HOME $HOSTNAME $PWD $(stat -c %a /data); \
                for it in /data /new/volume /etc /work; do echo > $it/file && echo $it/*; done; \
                echo > /etc/resolv.conf; trap 'echo stopped; exit' 37; sleep 1000 & wait";
    let options = "--config.entrypoint '' --config.user app:77 --config.env HOSTNAME=own --config.workingdir work \
                   --config.volume /data --config.volume /new/volume/ --config.stopsignal SIGRTMIN+3";
    let container = |context| json!({ "args": ["sh", "-c", text], "securityContext": context });
    let mut second = container(json!({ "runAsUser": 5, "runAsNonRoot": true }));
    second["volumeMounts"] = json!([{ "name": "v", "mountPath": "/data" }]);
    let containers = [container(json!({ "readOnlyRootFilesystem": true })), second];
    let spec = json!({ "containers": containers, "volumes": [{ "name": "v", "emptyDir": {} }] });
    run_pod(&build(options), "./image", spec, "--delete pod.json").assert(
        0,
        &[
            "c0 | 1000 1500 /home/app own /work 700\n",
            "c0 | /data/file /data/seed\n",
            "c0 | /new/volume/file\n",
            "/etc/file: Read-only file system\n",
            "/etc/resolv.conf: Read-only file system\n",
            "c0 | stopped\n",
            "c1 | 5 0 / own /work 777\n",
            "c1 | /data/file\n",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn container_that_its_image_does_not_allow_waits_with_the_reason() {
    if !requires("umoci") || !can_run() {
        return;
    }
    let run = |options: &str, is_non_root: bool, reason: &str| -> Ended {
        let spec =
            json!({ "containers": [{}], "securityContext": { "runAsNonRoot": is_non_root } });
        let check = check_status(&format!("s.state.waiting.reason == 'CreateContainer{reason}'"));
        run_pod(&build(options), "./image", spec, &check)
    };
    run("--config.cmd id --config.user app", true, "ConfigError")
        .assert(0, &["image has non-numeric user (app)"]);
    run("--config.cmd id", true, "ConfigError").assert(0, &["image will run as root"]);
    run("--config.cmd id --config.user absent", false, "Error").assert(0, &["no users found"]);
    run("--config.user 1", true, "Error").assert(0, &["no command specified"]);
    run("--config.stopsignal SIGNONE", false, "")
        .assert(2, &["its StopSignal \"SIGNONE\" is not a valid signal"]);
    run("--architecture arm64", false, "").assert(2, &["but only an image for linux/arm64"]);
}
