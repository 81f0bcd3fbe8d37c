//! The surroundings of a container, as the kubelet and containerd make them.

use serde_json::{Value, json};

use crate::real_programs::{can_run, can_run_python};
use crate::test_command::{Ended, shell};

/// Runs a pod without faults after the commands `before`. Its containers have the image `app`.
pub fn run_pod(before: &str, image: &str, mut spec: Value, options: &str) -> Ended {
    for list in ["initContainers", "containers"] {
        let containers = spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        for (number, container) in containers.enumerate() {
            container["name"] = format!("{}{number}", &list[..1]).into();
            container["image"] = "app".into();
        }
    }
    spec["restartPolicy"] = spec["restartPolicy"].as_str().unwrap_or("Never").into();
    let pod =
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "p" }, "spec": spec });
    shell(&format!(
        "cd $OUT && cat > pod.json <<'END'\n{pod}\nEND\n{before}\nanatomy test --apply pod.json --image app={image} \
         --skip-check requests,effects --timeout 1m --nodes 1 --replay '' {options}"
    ))
}

/// Returns a container of the image `sh` with this script and these further fields.
fn script(text: &str, mut fields: Value) -> Value {
    fields["args"] = json!(["-c", text]);
    fields
}

#[test]
#[ignore = "slow"]
fn privileged_container_changes_the_settings_of_its_node_and_not_of_this_machine() {
    if !can_run_python() {
        return;
    }
    let setting = || std::fs::read_to_string("/proc/sys/vm/max_map_count").unwrap();
    let before = setting();
    // These scripts write nothing unless the file is a copy.
    let write = "f=/proc/sys/vm/max_map_count; echo $(stat -f -c %T $f) $(test -w $f && echo writable); \
                 test $(stat -f -c %T $f) = overlayfs && echo 262145 > $f; echo now $(cat $f)";
    let context = |context| script(write, json!({ "securityContext": context }));
    let mount = "python3 -c 'import ctypes; print(\"mount\", ctypes.CDLL(None).mount(b\"\", b\"/tmp\", b\"tmpfs\", 0, None))'";
    let spec = json!({
        "initContainers": [
            context(json!({})),
            context(json!({ "capabilities": { "add": ["SYS_ADMIN"] } })),
            context(json!({ "privileged": true, "runAsUser": 1000 })),
            context(json!({ "privileged": true })),
            script(mount, json!({ "securityContext": { "privileged": true } })),
        ],
        "containers": [context(json!({ "runAsUser": 1000 })), script(mount, json!({}))],
    });
    let unchanged = format!("p/i2 | now {before}");
    let lines = [
        "p/i0 | proc\n",
        "p/i1 | overlayfs\n",
        "p/i2 | overlayfs\n",
        &unchanged,
        "p/i3 | overlayfs writable\n",
    ];
    let later =
        ["Read-only file system", "p/c0 | now 262145\n", "p/i4 | mount 0\n", "p/c1 | mount -1\n"];
    run_pod("", "sh", spec, "").assert(0, &[&lines[..], &later].concat());
    assert_eq!(setting(), before);
}

#[test]
fn umask_and_modes_do_not_depend_on_the_caller() {
    if !can_run() {
        return;
    }
    let mounts = json!([
        { "name": "empty", "mountPath": "/new/empty" },
        { "name": "empty", "mountPath": "/part", "subPath": "a/b" },
        { "name": "node", "mountPath": "/node" },
        { "name": "fields", "mountPath": "/fields" },
    ]);
    let name = json!({ "path": "in/name", "fieldRef": { "fieldPath": "metadata.name" } });
    let volumes = json!([
        { "name": "empty", "emptyDir": {} },
        { "name": "node", "hostPath": { "path": "/n", "type": "DirectoryOrCreate" } },
        { "name": "fields", "downwardAPI": { "items": [name] } },
    ]);
    let text = "echo $(umask) $(stat -L -c %a / /etc /new /dev /node /fields/in); \
                echo $(stat -L -c %a /new/empty /part /dev/shm /tmp /etc/hosts /fields/in/name /dev/termination-log)";
    let spec = json!({ "containers": [script(text, json!({ "volumeMounts": mounts }))], "volumes": volumes });
    run_pod("umask 077", "sh", spec, "")
        .assert(0, &["| 0022 755 755 755 755 755 755\n", "| 777 777 1777 1777 644 644 666\n"]);
}

#[test]
fn folder_of_another_user_appears_empty_and_takes_files() {
    use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
    if !can_run() {
        return;
    }
    // Root can give a folder away, and any other user cannot enter the home of root.
    let own = tempfile::tempdir_in("/var/tmp").unwrap();
    std::fs::write(own.path().join("secret"), "").unwrap();
    let is_given = chown(own.path(), Some(4321), Some(4321)).is_ok();
    let folder = if is_given { own.path() } else { "/root".as_ref() };
    let _ = std::fs::set_permissions(own.path(), PermissionsExt::from_mode(0o700));
    if !test_support::is_met(
        folder.metadata().is_ok_and(|it| it.mode() & 0o077 == 0),
        "a closed folder",
    ) {
        return;
    }
    let text = format!("cd {} && mkdir member && echo found $(ls -A)", folder.display());
    run_pod("", "sh", json!({ "containers": [script(&text, json!({}))] }), "")
        .assert(0, &["| found member\n"]);
    assert!(!folder.join("member").exists());
}

/// Returns the option that checks a condition on the status `s` of the first container.
pub fn check_status(condition: &str) -> String {
    format!(
        "--check \"objects.pods[0].status.containerStatuses.exists(s, s.name == 'c0' && {condition})\""
    )
}

/// Writes the rights of the pod to read logs and to execute commands.
const RIGHTS: &str = r#"cat > rights.json <<'END'
{ "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": { "name": "edit" },
  "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit" },
  "subjects": [{ "kind": "ServiceAccount", "name": "default", "namespace": "default" }] }
END"#;

#[test]
#[ignore = "slow"]
fn log_has_the_bytes_of_its_program_and_exec_a_terminal_of_the_container() {
    if !test_support::requires("kubectl") || !can_run() || !test_support::requires("script") {
        return;
    }
    let write =
        r"seq 12000; head -c 70000 /dev/zero | tr '\0' y; printf '\na\r\n\n\377\0b\nno end'";
    let read = format!(
        "sleep 5; ({write}) > /tmp/expected; kubectl logs p -c c0 | cmp - /tmp/expected && echo same bytes; \
         echo last: $(kubectl logs p -c c0 --tail 1); \
         echo 'tty; echo own > /dev/tty; exit' | script -qc 'kubectl exec -it p -c c2 -- sh' /dev/null"
    );
    let scripts = [write, &read, "sleep 20"];
    let spec = json!({ "containers": scripts.map(|it| script(it, json!({}))) });
    run_pod(RIGHTS, "sh", spec, "--install rights.json")
        .assert(0, &["| same bytes\n", "| last: no end\n", "/dev/pts/0\n", "| own\n"]);
}

#[test]
#[ignore = "slow"]
fn terminal_of_exec_has_the_size_and_the_signals_of_its_client() {
    if !test_support::requires("kubectl") || !can_run_python() {
        return;
    }
    let inner = "trap \"stty size\" WINCH; trap \"echo interrupted; exit 0\" INT; stty size; \
                 while :; do sleep 60 & wait; done";
    let client = format!(
        "import os, pty, sys, termios, time
for websockets in ['true', 'false']:
    child, terminal = pty.fork()
    if not child:
        os.environ['KUBECTL_REMOTE_COMMAND_WEBSOCKETS'] = websockets
        os.execlp('sh', 'sh', '-c', 'stty rows 30 cols 100; exec kubectl exec -it p -c c1 -- sh -c \"$0\"', {inner:?})
    time.sleep(3)
    termios.tcsetwinsize(terminal, (40, 120))
    time.sleep(1)
    os.write(terminal, b'\\x03')
    time.sleep(1)
    print(websockets, *os.read(terminal, 999).decode().split())"
    );
    let first = json!({ "args": ["-c", "sleep 5; python3 -c \"$0\"", client] });
    let spec = json!({ "containers": [first, script("sleep 20", json!({}))] });
    let lines = ["| true 30 100 40 120 ^Cinterrupted\n", "| false 30 100 40 120 ^Cinterrupted\n"];
    run_pod(RIGHTS, "sh", spec, "--install rights.json").assert(0, &lines);
}

#[test]
#[ignore = "slow"]
fn container_has_the_groups_of_its_pod_and_image() {
    if !can_run() {
        return;
    }
    let text = "echo groups $(id -G), $(grep Groups: /proc/self/status)";
    let before = "mkdir -p root/etc && cp --parents -L -t root /bin/sh /usr/bin/id /usr/bin/grep \
                  $(ldd /bin/sh /usr/bin/id /usr/bin/grep | grep -o '/[^ ]*so[^ ]*' | sort -u) && \
                  echo app:x:7:8::/:/bin/sh > root/etc/passwd && printf 'a:x:9:other,app\\nb:x:10:apps\\n' > root/etc/group";
    for (policy, expected) in
        [("Merge", "8 5 9 2000, Groups: 5 8 9 2000"), ("Strict", "8 5 2000, Groups: 5 8 2000")]
    {
        let context = json!({
            "runAsUser": 7, "fsGroup": 2000, "supplementalGroups": [5], "supplementalGroupsPolicy": policy,
            "sysctls": [{ "name": "net.ipv4.tcp_syncookies", "value": "0" }],
        });
        let container = json!({ "command": ["/bin/sh", "-c", text] });
        let spec = json!({ "securityContext": context, "containers": [container] });
        let lines = [
            &format!("| groups {expected}\n"),
            "the `sysctls` of the pod default/p have no effect",
        ];
        run_pod(before, "./root", spec, "").assert(0, &lines);
    }
}

#[test]
fn volumes_belong_to_the_group_of_their_pod() {
    if !can_run() {
        return;
    }
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "c" },
        "spec": { "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } },
    });
    let name =
        json!({ "path": "name", "mode": 0o400, "fieldRef": { "fieldPath": "metadata.name" } });
    let volumes = json!([
        { "name": "empty", "emptyDir": {} },
        { "name": "claim", "persistentVolumeClaim": { "claimName": "c" } },
        { "name": "node", "hostPath": { "path": "/n", "type": "DirectoryOrCreate" } },
        { "name": "fields", "downwardAPI": { "items": [name] } },
    ]);
    let mounts = ["empty", "claim", "node", "fields"]
        .map(|it| json!({ "name": it, "mountPath": format!("/{it}") }));
    let text = "touch /empty/new /dev/shm/new; cd /; echo $(stat -L -c %g:%a empty empty/new claim node fields/name dev/shm/new)";
    let spec = json!({
        "securityContext": { "fsGroup": 2000 }, "volumes": volumes,
        "containers": [script(text, json!({ "volumeMounts": mounts }))],
    });
    run_pod(&format!("echo '{claim}' > claim.json"), "sh", spec, "--install claim.json")
        .assert(0, &["| 2000:2777 2000:644 2000:2775 0:755 2000:440 0:644\n"]);
}

#[test]
fn volume_behind_a_link_has_its_group_and_a_user_may_choose_only_its_own() {
    if !can_run() {
        return;
    }
    let text = "cd /tmp; touch a; chgrp 2000 a; own=$?; chgrp 99 a; \
                echo $own $? $(stat -L -c %g /var/run/secrets/kubernetes.io/serviceaccount/token)";
    let spec = json!({
        "securityContext": { "fsGroup": 2000, "runAsUser": 1000 },
        "containers": [script(text, json!({}))],
    });
    run_pod("", "sh", spec, "").assert(0, &["| 0 1 2000\n"]);
}

#[test]
#[ignore = "slow"]
fn container_opens_terminals_and_has_the_input_of_its_manifest() {
    if !can_run_python() {
        return;
    }
    let open = "python3 -c 'import os; a, b = os.openpty(); os.write(b, b\"x\"); print(os.ttyname(b), os.read(a, 1))'";
    let input = "echo $(tty) term=$TERM; timeout 2 cat; echo cat $?";
    let terminal = "echo $(tty) term=$TERM > /dev/tty; timeout --foreground 2 cat; echo cat $?";
    let containers = [
        script(open, json!({})),
        script(input, json!({})),
        script(input, json!({ "stdin": true })),
        script(terminal, json!({ "tty": true })),
    ];
    let lines =
        ["c0 | /dev/pts/0 b'x'\n", "c1 | not a tty term=\n", "c1 | cat 0\n", "c2 | cat 124\n"];
    let more = ["c3 | /dev/pts/0 term=xterm\n", "c3 | cat 124\n"];
    run_pod("", "sh", json!({ "containers": containers }), "")
        .assert(0, &[&lines[..], &more].concat());
}

#[test]
fn hook_gets_its_words_unchanged_and_holds_later_containers_back() {
    if !can_run() {
        return;
    }
    let command =
        |file| json!(["sh", "-c", format!("echo \"$0 $1\" > /tmp/{file}; sleep 5"), "$(A)", "$$"]);
    let fields = json!({
        "env": [{ "name": "A", "value": "one" }],
        "lifecycle": { "postStart": { "exec": { "command": command("hook") } } },
        "readinessProbe": { "exec": { "command": command("probe") }, "timeoutSeconds": 9 },
        "volumeMounts": [{ "name": "v", "mountPath": "/v" }],
    });
    let first = script(
        "sleep 4; touch /v/early; sleep 4; echo hook $(cat /tmp/hook), probe $(cat /tmp/probe)",
        fields,
    );
    let second = script(
        "echo sees $(ls /v)",
        json!({ "volumeMounts": [{ "name": "v", "mountPath": "/v" }] }),
    );
    let spec =
        json!({ "containers": [first, second], "volumes": [{ "name": "v", "emptyDir": {} }] });
    // During the hook, the container runs and has not started. The status never shows that.
    let is_hidden = "!has(p.status.containerStatuses) || !has(p.status.containerStatuses[0].state.running) || \
                     p.status.containerStatuses[0].started";
    run_pod("", "sh", spec, &format!("--always 'objects.pods.all(p, {is_hidden})'"))
        .assert(0, &["| hook $(A) $$, probe one $\n", "| sees early\n"]);
}

#[test]
#[ignore = "slow"]
fn failed_probe_has_its_own_grace_period_and_a_missing_command_no_result() {
    if !can_run() {
        return;
    }
    let text = "trap 'echo asked' TERM; for at in 10 20; do sleep 10 & wait; wait; echo alive at $at; done";
    let probe = |command, grace| json!({ "exec": { "command": [command] }, "failureThreshold": 1, "initialDelaySeconds": 1, "terminationGracePeriodSeconds": grace });
    let containers = [
        script(text, json!({ "livenessProbe": probe("false", 3) })),
        script(text, json!({ "startupProbe": probe("false", 15) })),
        script(text, json!({ "livenessProbe": probe("missing", 3) })),
    ];
    let spec = json!({ "containers": containers, "terminationGracePeriodSeconds": 600 });
    let ended = run_pod("", "sh", spec, &check_status("s.state.terminated.exitCode == 137"));
    ended.assert(0, &["c0 | asked\n", "c1 | alive at 10\n", "c2 | alive at 20\n"]);
    for line in ["c0 | alive", "c1 | alive at 20", "c2 | asked"] {
        assert!(!ended.output.contains(line), "{}", ended.output);
    }
}

#[test]
#[ignore = "slow"]
fn probe_follows_redirects_and_a_hook_accepts_any_answer() {
    if !can_run_python() {
        return;
    }
    let server = "import http.server as web
class Handler(web.BaseHTTPRequestHandler):
    def do_GET(self):
        print(self.path, self.headers['User-Agent'], self.headers['Accept'])
        self.send_response(302 if self.path == '/a/old' else 500)
        self.send_header('Location', 'new')
        self.end_headers()
web.HTTPServer(('', 80), Handler).serve_forever()";
    let probe = json!({ "httpGet": { "port": 80, "path": "/a/old", "httpHeaders": [{ "name": "Accept", "value": "" }] } });
    let hook = json!({ "postStart": { "httpGet": { "port": 80, "path": "hook" } } });
    let wait = json!({ "postStart": { "sleep": { "seconds": 2 } } });
    let containers = [
        script(server, json!({ "readinessProbe": probe, "lifecycle": wait })),
        script("import time; time.sleep(10); print('not killed')", json!({ "lifecycle": hook })),
    ];
    let spec = json!({ "containers": containers, "terminationGracePeriodSeconds": 2 });
    run_pod("", "python3", spec, &check_status("!s.ready && has(s.state.running)")).assert(
        0,
        &["| /a/new kube-probe/1.35 None\n", "| /hook kube-lifecycle/1.35 */*\n", "| not killed\n"],
    );
}

#[test]
#[ignore = "slow"]
fn sidecar_runs_its_hook_at_once_and_gets_its_signal_last() {
    if !can_run() {
        return;
    }
    let mounts = json!([{ "name": "v", "mountPath": "/v" }]);
    let hook = json!({ "preStop": { "exec": { "command": ["touch", "/v/hook"] } } });
    let sidecar = json!({ "restartPolicy": "Always", "lifecycle": hook, "volumeMounts": mounts });
    let spec = json!({
        "initContainers": [script("trap 'echo sidecar sees $(ls /v); exit' TERM; sleep 1000 & wait", sidecar)],
        "containers": [script(
            "trap 'sleep 5; echo main sees $(ls /v); touch /v/main; exit' TERM; sleep 1000 & wait",
            json!({ "volumeMounts": mounts }),
        )],
        "volumes": [{ "name": "v", "emptyDir": {} }],
    });
    run_pod("", "sh", spec, "--delete pod.json")
        .assert(0, &["| main sees hook\n", "| sidecar sees hook main\n"]);
}

#[test]
fn termination_message_is_the_end_of_its_file() {
    if !can_run() {
        return;
    }
    let text = "(echo first; seq 2000; printf last) > /dev/termination-log";
    let check = check_status(
        "size(s.state.terminated.message) == 4096 && s.state.terminated.message.endsWith('last')",
    );
    run_pod("", "sh", json!({ "containers": [script(text, json!({}))] }), &check)
        .assert(0, &["no violation"]);
}
