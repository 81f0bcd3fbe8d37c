//! A run does not depend on the host's launcher scripts, mounts or time zone.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::sync::Arc;

use harness_vtime::{Base, Launch, Root, Store};

use crate::driver::{has_namespaces, has_python, launch, run};

/// Prints each source of randomness, and then the order in which threads run.
const DRAWS: &str = "
import ctypes, os, threading, time
getauxval = ctypes.CDLL(None).getauxval
getauxval.restype = ctypes.c_void_p
print(ctypes.string_at(getauxval(25), 16).hex(), os.urandom(8).hex(), open('/dev/urandom', 'rb').read(8).hex())
print(open('/proc/sys/kernel/random/uuid').read().strip())
order = []
threads = [threading.Thread(target=lambda n=n: (time.sleep(1), order.append(n))) for n in range(8)]
[thread.start() for thread in threads]
[thread.join() for thread in threads]
print(order)
";

fn seeded(command: &[&str], seed: u64) -> Vec<String> {
    let mut launch = launch(command);
    launch.seed(seed).shuffle_threads();
    run(launch).unwrap()
}

fn container(root: Root, script: &str) -> Launch {
    let mut launch = launch(&["sh", "-c", script]);
    launch.root(Arc::new(root), [0, 0], "/bin/sh".into()).directory("/");
    launch
}

#[test]
fn launcher_script_changes_neither_random_bytes_nor_thread_order() {
    if !has_python() {
        return;
    }
    let python = run(launch(&["python3", "-c", "import sys; print(sys.executable)"])).unwrap();
    let python = Path::new(python[0].trim_start_matches("0 ")).canonicalize().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let [link, launcher] = ["python3", "launcher"].map(|name| directory.path().join(name));
    symlink(&python, &link).unwrap();
    let script = format!(
        "#!/bin/sh\nhead -c 9 /dev/urandom | cksum > /dev/null\nexec {} \"$@\"\n",
        python.display()
    );
    fs::write(&launcher, script).unwrap();
    fs::set_permissions(&launcher, fs::Permissions::from_mode(0o755)).unwrap();
    let draws = |program: &Path, seed| seeded(&[program.to_str().unwrap(), "-c", DRAWS], seed);
    let direct = draws(&link, 1);
    assert_eq!(draws(&launcher, 1), direct);
    assert!(draws(&link, 2).iter().all(|line| !direct.contains(line)));
}

#[test]
fn each_fork_and_each_execution_has_its_own_random_stream() {
    if !has_python() {
        return;
    }
    let forks =
        "import os; [os.fork() and os.wait() for _ in range(3)]; print(os.urandom(8).hex())";
    let command = ["sh", "-c", "python3 -c \"$0\"; python3 -c \"$0\"", forks];
    let lines = seeded(&command, 1);
    assert_eq!(BTreeSet::from_iter(&lines).len(), 16, "{lines:?}");
    assert_eq!(seeded(&command, 1), lines);
}

#[test]
fn mount_table_depends_on_neither_the_host_nor_the_store() {
    if !has_namespaces() {
        return;
    }
    let table = |name: &str, visible: &[&str]| {
        let store = Arc::new(Store::new().unwrap());
        store.create_folder(format!("{name}-volume"), 0o755).unwrap();
        // Each of these directories is one more real mount.
        let base = Base::of_machine(&Vec::from_iter(visible.iter().map(Into::into))).unwrap();
        let mut root = Root::new(store, name, &base).unwrap();
        root.mount(Path::new(&format!("{name}-volume")), Path::new("/volume"), true).unwrap();
        let script = "cat /proc/mounts /proc/self/mounts /proc/1/mountinfo /proc/self/mountstats";
        run(container(root, script)).unwrap()
    };
    let lines = table("first", &[]);
    assert_eq!(table("another", &["/tmp", "/mnt", "/media"]), lines);
    let points = lines[..8].iter().filter_map(|line| line.split(' ').nth(2));
    assert_eq!(
        Vec::from_iter(points).join(" "),
        "/ /proc /dev /dev/pts /dev/shm /sys /sys/fs/cgroup /volume"
    );
    assert_eq!((lines.len(), &*lines[7]), (4 * 8, "0 tmpfs /volume tmpfs ro,relatime 0 0"));
}

#[test]
fn time_zone_is_utc_unless_an_image_has_its_own() {
    if !has_namespaces() {
        return;
    }
    let store = Arc::new(Store::new().unwrap());
    let root = Root::new(store.clone(), "machine", &Base::of_machine(&[]).unwrap()).unwrap();
    // The host may use UTC too, so check where the file comes from.
    assert!(root.find(Path::new("/etc/timezone")).unwrap().starts_with(store.path("")));
    let script = "unset TZ; readlink /etc/localtime; cat /etc/timezone; date +%z";
    let lines = run(container(root, script)).unwrap();
    assert_eq!(lines, ["0 /usr/share/zoneinfo/Etc/UTC", "0 Etc/UTC", "0 +0000"]);

    store.write("image/etc/localtime", "its own", 0o644).unwrap();
    let root = Root::new(store.clone(), "pod", &Base::of_store(&store, "image")).unwrap();
    let own = root.find(Path::new("/etc/localtime")).unwrap();
    assert_eq!(fs::read_to_string(own).unwrap(), "its own");
    assert_eq!(root.find(Path::new("/etc/timezone")), None);
}
