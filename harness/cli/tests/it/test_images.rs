//! `anatomy test --image` with the manifests in `tests/executables/pods`.

use test_support::{manual as pages, requires};

use crate::real_programs::{can_run, can_run_python};
use crate::test_command::shell;

/// Prints the whole log of a run without faults, whose programs need not use the cluster.
const ONCE: &str = "anatomy test --skip-check requests,effects --timeout 1m --replay ''";
/// The test of the operator for Redis, without its own image.
const CACHES: &str = "anatomy test --install caches/config/install.yaml --image redis=redis-server --timeout 1m \
                      --apply caches/config/samples/primary-0.yaml --apply caches/config/samples/primary-1.yaml \
                      --check \"objects.caches[0].status.roles == ['slave', 'master']\"";

#[test]
#[ignore = "slow"]
fn container_has_the_user_variables_and_volumes_of_its_pod() {
    if !can_run() {
        return;
    }
    let steps = "--apply pods/red.yaml --apply pods/red.yaml --apply pods/red.yaml --delete pods/box-0.yaml";
    shell(&format!(
        "ONLY_OUTSIDE=1 {ONCE} --install pods/surroundings.yaml --image shell=sh {steps}"
    ))
    .assert(
        0,
        &[
            "box-0/main | user: 1000:2000 on box-0.box.default.svc.cluster.local in 2026\n",
            "named: yes\n",
            "chown: Operation not permitted\n",
            "variables: hello-box-0 small secret 1024 10.96.0.1 none\n",
            "files: prepared smallapp=\"box\"\n",
            "settings: read-only\n",
            "color: red, size: small\n",
            "stopping after the hook\n",
            "pods so far: 2\n",
            "color: red, size: large\n",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn exit_code_message_and_kill_after_a_probe_show_in_the_status() {
    if !can_run() {
        return;
    }
    let status = |case| {
        format!(
            "objects.pods.filter(it, it.metadata.labels['case'] == '{case}')[0].status.containerStatuses[0]"
        )
    };
    let [fails, hangs] = ["fails", "hangs"].map(status);
    let checks = format!(
        "--check \"{fails}.state.terminated.exitCode == 7 && {fails}.state.terminated.message == 'no luck'\" \
         --check \"{hangs}.restartCount == 1 && {hangs}.lastState.terminated.exitCode == 137 && {hangs}.ready\""
    );
    shell(&format!("{ONCE} --apply pods/ends.yaml --image shell=sh {checks}"))
        .assert(0, &["(exit status 7)"]);
}

#[test]
#[ignore = "slow"]
fn kubectl_in_a_pod_reaches_another_by_service_exec_log_and_port() {
    if !requires("kubectl") || !can_run_python() {
        return;
    }
    shell(&format!("{ONCE} --install pods/network.yaml --install pods/editor.yaml --image sh --apply pods/client.yaml"))
        .assert(
            0,
            &[
                "by name: page, by address: page\n",
                "account: system:serviceaccount:default:default\n",
                "log: serving\n",
                "exec with websocket true: 3 input page error\n",
                "exec with websocket false: 3 input page error\n",
                "event ADDED services/default/web",
                "watch: b'\\x81'\n",
                "terminal: True\n",
                "forwarded: page\n",
            ],
        );
}

#[test]
#[ignore = "slow"]
fn deployed_go_operator_gets_its_certificate_and_its_bug_is_found() {
    if !requires("widgets-go") || !can_run() {
        return;
    }
    let test = "anatomy test --install manifests/crd.yaml --install manifests/rbac.yaml --install pods/certified.yaml \
                --apply manifests/colorless.yaml --check \"objects.widgets[0].spec.color == 'grey'\" --timeout 1m";
    let ended = shell(&format!("{test} --faults kill --image 'widgets-go --faulty' --json"));
    ended.assert(1, &["is missing", "the program is killed after PUT widgets/"]);
    let replay = ended.json()["failure"]["command"].as_str().unwrap().replace(" --faulty", "");
    shell(&replay).assert(0, &["← kill", "no violation"]);
}

#[test]
#[ignore = "slow"]
fn operator_that_writes_its_status_first_loses_a_failover_of_redis() {
    if !(requires("caches-go") && requires("redis-server") && can_run()) {
        return;
    }
    let ended = shell(&format!("{CACHES} --faults kill --image 'caches-go --faulty' --json"));
    ended.assert(1, &["the program is killed after PUT caches/default/db/status"]);
    // The fixed operator writes its status less often, so it lacks that moment.
    shell(&format!("{CACHES} --faults kill --image caches-go --schedules 12"))
        .assert(0, &["no violation in 13 runs"]);
}

#[test]
#[ignore = "slow"]
fn go_example_of_the_tutorial_prints_what_it_shows() {
    // With `caches-go`, the modules of the example are downloaded and compiled.
    if !(requires("caches-go") && requires("go") && requires("redis-server") && can_run()) {
        return;
    }
    let mut sections = include_str!("../../../../docs/operators/tutorial.md").split("\n## ");
    let blocks = pages::blocks(sections.find(|it| it.starts_with("A Go operator")).unwrap());
    let [commands, report] = &blocks[..] else { panic!("commands and their output") };
    let copy = "mkdir -p $OUT/tests/executables && cp -r caches $OUT/tests/executables && cd $OUT";
    let ended = shell(&format!("{copy} && {}", commands.text));
    ended.assert(1, &[]);
    assert!(pages::shows(&format!("{}…", report.text), &ended.output), "{}", ended.output);
}

#[test]
#[ignore = "slow"]
fn java_operator_watches_and_reaches_its_pod_by_exec_log_and_port() {
    if !requires("pages-java") || !can_run_python() {
        return;
    }
    let test = "anatomy test --install manifests/crd.yaml --install java/install.yaml --image pages-java \
                --image 'server=python3 -m http.server' --apply manifests/blue.yaml --apply manifests/red.yaml \
                --check \"objects.widgets[0].status.page == 'red'\" --timeout 1m \
                --check \"objects.widgets[0].status.greeting.startsWith('Serving HTTP')\"";
    shell(&format!("{test} --replay 'kill@PUT widgets/default/sky/status'"))
        .assert(0, &["event ADDED widgets/default/sky", "← kill", "no violation"]);
}

#[test]
#[ignore = "slow"]
fn second_replica_of_a_deployment_runs_unless_its_updates_recreate_it() {
    if !requires("widgets-go") || !can_run() {
        return;
    }
    let test = "anatomy test --install manifests/crd.yaml --install manifests/rbac.yaml --install - \
                --image widgets-go --apply manifests/blue.yaml --timeout 1m";
    let replay = "--replay 'second-replica@WATCH widgets' < pods/certified.yaml";
    shell(&format!("{test} {replay}")).assert(0, &["← second-replica\n", "no violation"]);
    shell(&format!("{test} {replay} --always 'size(objects.pods) < 2'"))
        .assert(1, &["a second replica of the program runs"]);
    let recreate = "sed '/^  template:/i\\  strategy: { type: Recreate }' pods/certified.yaml";
    shell(&format!("{recreate} | {test} --faults second-replica")).assert(2, &["cannot inject"]);
}

#[test]
#[ignore = "slow"]
fn certificate_is_issued_if_the_installed_cert_manager_has_no_program() {
    if !can_run() {
        return;
    }
    let definition = "sed 's/example.com/cert-manager.io/; s/widgets/certificates/; s/Widget/Certificate/' manifests/crd.yaml";
    let test = "--install - --install manifests/rbac.yaml --install pods/certified.yaml \
                --image \"sh -c 'ls /tmp/k8s-webhook-server/*; exec sleep 100000'\"";
    shell(&format!("{definition} | {ONCE} {test}")).assert(0, &["| tls.key\n"]);
}

#[test]
#[ignore = "slow"]
fn only_the_hooks_for_the_installation_of_a_chart_are_created() {
    if !can_run() {
        return;
    }
    let check = "size(objects.jobs) == 1 && objects.jobs[0].status.succeeded == 1";
    let test = "--install pods/plain.yaml --install pods/chart.yaml --image 'sleep 100000'";
    let test = format!("{ONCE} {test} --check \"{check}\"");
    shell(&test).assert(2, &["the hook Job prepare has not run"]);
    shell(&format!("{test} --skip-check missing-code")).assert(0, &["no violation"]);
}

#[test]
fn container_does_not_see_the_clusters_of_the_user_of_this_machine() {
    if !requires("unshare") || !can_run() {
        return;
    }
    let machine = "mkdir $OUT/.kube && touch $OUT/.kube/config $OUT/note && echo me:x:0:0::$OUT:/bin/sh > $OUT/passwd && \
                   mount --bind $OUT/passwd /etc/passwd && cp pods/plain.yaml $OUT && cd $OUT";
    let test = r#"anatomy test --install plain.yaml --image \"sh -c 'cd; echo no* .kube/*'\""#;
    shell(&format!("unshare -rm sh -c \"{machine} && {test}\"")).assert(1, &["| note .kube/*\n"]);
}

#[test]
#[ignore = "slow"]
fn file_of_an_earlier_run_is_named_as_a_cause_and_namespaces_leave_none() {
    if !requires("kubectl") || !can_run() {
        return;
    }
    let test = "cp pods/*.yaml $OUT && cd $OUT && anatomy test --timeout 10s --replay ''";
    let program = "sh -c 'test -e made || kubectl create --validate=false -f red.yaml; touch made; exec sleep 100000'";
    shell(&format!("{test} -- {program} && test ! -e made")).assert(0, &["no violation"]);
    shell(&format!("{test} --without-namespaces -- {program}"))
        .assert(1, &["is missing", "run passed; a file that one run leaves outside TMPDIR"]);
    let deployed = format!("--install plain.yaml --install editor.yaml --image \"{program}\"");
    shell(&format!("{test} {deployed} && test ! -e made")).assert(0, &["no violation"]);
}

#[test]
fn interrupt_or_kill_leaves_no_process_file_or_mount_of_a_container() {
    if !can_run() {
        return;
    }
    let script = r#"name=box$$; cp /bin/sh $OUT/$name; mkdir $OUT/tmp
        runs() { grep -qs "^[0-9]* ($name) [^Z]" /proc/[0-9]*/stat; }
        for signal in INT KILL; do
            TMPDIR=$OUT/tmp env --default-signal anatomy test --install pods/plain.yaml \
                --image "$OUT/$name -c 'touch $OUT/left; (sleep 100000; :) & while :; do :; done'" &
            until runs; do kill -0 $! || exit 1; sleep 0.05; done
            kill -s $signal $!; wait $!; echo "status $?"
            for _ in $(seq 600); do runs || break; sleep 0.05; done
            runs && exit 1
        done
        ! grep $OUT /proc/self/mountinfo && cd $OUT && rm $name && find ."#;
    let ended = shell(script);
    ended.assert(0, &[]);
    assert_eq!(ended.output, "status 130\nstatus 137\n.\n./tmp\n");
}

#[test]
fn archive_of_umoci_gives_its_entry_point_variables_and_files() {
    if !requires("umoci") || !can_run() {
        return;
    }
    let build = r#"(cd "$OUT" && mkdir root && echo packed > root/note &&
        cp -L --parents /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*') root &&
        umoci init --layout image && umoci new --image image:1 && umoci insert --rootless --image image:1 root / &&
        umoci config --image image:1 --config.entrypoint sh --config.env WHO=image --config.workingdir /bin \
            --config.cmd=-c --config.cmd 'read note < /note; echo $WHO $note $PWD /usr/*' &&
        tar -C image -czf image.tar.gz .)"#;
    let test = "anatomy test --install pods/plain.yaml --image $OUT/image.tar.gz";
    shell(&format!("{build} && {test}"))
        .assert(1, &["| image packed /bin /usr/*\n", "exit status 0"]);
}

#[test]
fn folder_is_the_root_of_its_container() {
    if !can_run() {
        return;
    }
    let build = "cp -L --parents /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*') $OUT && touch $OUT/note";
    let test = "anatomy test --install pods/plain.yaml --image \"$OUT sh -c 'echo /n* /usr/*'\"";
    shell(&format!("{build} && {test}")).assert(1, &["| /note /usr/*\n", "exit status 0"]);
}

#[test]
#[ignore = "slow"]
fn etcd_passes_a_hook_and_probes_of_each_kind() {
    if !requires("etcd") || !can_run() {
        return;
    }
    let check = "objects.pods.map(it, it.status.containerStatuses[0].ready) == [true, true]";
    shell(&format!("{ONCE} --install pods/probes.yaml --image etcd --check '{check}'"))
        .assert(0, &["no violation"]);
}

#[test]
fn program_that_fails_without_its_deployment_gets_the_line_with_an_image() {
    if !can_run() {
        return;
    }
    shell("anatomy test --install pods/plain.yaml -- false --flag")
        .assert(1, &["in that pod, use\n  anatomy test --install pods/plain.yaml --image false\n"]);
    shell("anatomy test --install pods/plain.yaml --image \"sh -c 'echo no start; exit 3'\"")
        .assert(1, &["the program exits in the baseline run", "exit status 3", "| no start\n"]);
}

#[test]
fn unknown_field_is_a_warning_and_with_an_image_an_error() {
    if !can_run() {
        return;
    }
    let input = "sed 's/^data/dta/' pods/red.yaml |";
    let test = "anatomy test --install - --install pods/plain.yaml --timeout 10s";
    shell(&format!("{input} {test} -- sleep 1000"))
        .assert(1, &["with some fields dropped: unknown field \"dta\""]);
    shell(&format!("{input} {test} --image 'sleep 1000'")).assert(2, &["unknown field \"dta\""]);
}

#[test]
fn wrong_use_of_images_names_its_cause() {
    if !can_run() {
        return;
    }
    let nfs = "sed 's/emptyDir: {}/nfs: { server: a, path: \\/ }/' pods/ends.yaml |";
    for (input, options, cause) in [
        ("", "--image sh", "install the Deployment too"),
        ("", "--install pods/surroundings.yaml --image sh", "several images (`shell`, `sidecar`)"),
        ("", "--install pods/plain.yaml --image ./missing", "cannot start `./missing`"),
        (
            "",
            "--install pods/plain.yaml --image plane=sh",
            "the image `plane`; their images are `plain`",
        ),
        ("", "--image a=sh --image a=true", "two commands"),
        ("", "--image a=", "the command is empty"),
        ("", "--image \"sh 'a\"", "unterminated quote"),
        ("", "--image a=sh -- true", "with --image too"),
        ("", "--image a=sh --replicas 2", "--replicas"),
        ("", "--image a=sh --faults second-replica", "cannot inject"),
        ("", "--date 1999-01-01 -- true", "2002"),
        (
            "tar -cf $OUT/a.tar pods;",
            "--image a=$OUT/a.tar",
            "neither manifest.json nor index.json",
        ),
        (nfs, "--apply - --image shell=sh", "the volume state of the kind `nfs`"),
    ] {
        shell(&format!("{input} anatomy test --timeout 10s {options}")).assert(2, &[cause]);
    }
}

#[test]
fn container_that_fails_in_its_own_command_says_that_the_image_was_not_used() {
    if !can_run() {
        return;
    }
    let edit = r"sed 's|name: main,|& command: [sh, /app/main.sh],|' pods/plain.yaml";
    shell(&format!("{edit} | {ONCE} --install - --image 'sleep 1000'"))
        .assert(1, &["its own `command` begins with `sh`"]);
    for same in ["sh", "/bin/sh", "/usr/bin/../bin/sh"] {
        shell(&format!(
            "{edit} | {ONCE} --install - --image {same} 2>&1 | grep -c 'its own `command`'"
        ))
        .assert(1, &["0"]);
    }
}

#[test]
#[ignore = "slow"]
fn image_in_the_settings_refers_to_their_folder_and_reaches_a_stand_in() {
    if !can_run_python() {
        return;
    }
    let settings = r#"install = "pods/plain.yaml"
date = "2030-06-01"
image = [{ command = "sh ./Start.sh" }]
stand-in = [{ name = "cloud", port = 8080, command = "python3 python/cloud.py" }]"#;
    let start = r#"date +%F; python3 -c 'import sys, urllib.request as r; r.urlopen(sys.argv[1])' \
        $ANATOMY_OUTSIDE_CLOUD/buckets; exec sleep 100000"#;
    let files = format!(
        "cat > $OUT/anatomy.toml <<'END'\n{settings}\nEND\ncat > $OUT/Start.sh <<'END'\n{start}\nEND"
    );
    shell(&format!("{files}\ncp -r pods python $OUT && {ONCE} --config $OUT/anatomy.toml"))
        .assert(0, &["| 2030-06-01\n", "GET cloud/buckets → 200"]);
}
