//! The surroundings of a container, as the kubelet and containerd make them.

use serde_json::{Value, json};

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
fn privileged_container_changes_the_settings_of_its_node_and_not_of_this_machine() {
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
