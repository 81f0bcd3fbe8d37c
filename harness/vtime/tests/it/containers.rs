//! Programs with a file system and a user of their own.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use harness_vtime::{Base, Exit, Launch, Root, Sandbox, Store};

use crate::driver::{finish, has_namespaces, has_python, launch, run};

fn root(store: &Arc<Store>, name: &str, visible: &Path) -> Root {
    Root::new(store.clone(), name, &Base::of_machine(&[visible.to_owned()]).unwrap()).unwrap()
}

fn shell(root: Root, script: &str) -> Launch {
    let mut launch = launch(&["sh", "-c", script]);
    launch.root(Arc::new(root), [1000, 2000], "/bin/sh".into()).hostname("box");
    launch
}

#[test]
fn container_writes_only_to_its_own_layer_and_to_its_volumes() {
    if !has_namespaces() {
        return;
    }
    let (folder, store) = (tempfile::tempdir().unwrap(), Arc::new(Store::new().unwrap()));
    fs::write(folder.path().join("file"), "machine\n").unwrap();
    fs::create_dir(store.path("volume")).unwrap();
    let script = "cat file /var/lib/app/kept; echo changed > file; echo kept > /var/lib/app/kept; \
                  touch /etc/new /new /var/tmp/new && echo $(id -u) $(id -g) $(hostname) $$; \
                  touch /var/run/secrets/a/new 2> /dev/null || ls /run/secrets/a";
    let start = |name| {
        let mut root = root(&store, name, folder.path());
        root.mount(Path::new("volume"), Path::new("/var/lib/app"), false).unwrap();
        root.mount(Path::new("volume"), Path::new("/var/run/secrets/a"), true).unwrap();
        root.create_folder(folder.path()).unwrap();
        let mut launch = shell(root, script);
        launch.directory(folder.path());
        run(launch).unwrap()
    };
    assert_eq!(start("first")[2..], ["0 1000 2000 box 1", "0 kept"]);
    assert_eq!(start("second")[..2], ["0 machine", "0 kept"]);
    assert_eq!(fs::read_to_string(folder.path().join("file")).unwrap(), "machine\n");
    assert!(!Path::new("/etc/new").exists() && !store.path("first").exists());
}

#[test]
fn program_without_a_root_shares_its_writes_only_with_its_sandbox() {
    if !has_namespaces() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("file"), "machine\n").unwrap();
    let start = |sandbox: &Sandbox| {
        let script =
            "echo $(cat file) $(ls -A $TMPDIR); echo changed > file; touch $TMPDIR/new /new";
        let mut launch = launch(&["sh", "-c", script]);
        launch.directory(folder.path()).sandbox(sandbox.clone());
        run(launch).unwrap().concat()
    };
    let first = Sandbox::default();
    let seen = [&first, &first, &Sandbox::default()].map(start);
    assert_eq!(seen, ["0 machine", "0 changed", "0 machine"]);
    assert_eq!(fs::read_to_string(folder.path().join("file")).unwrap(), "machine\n");
    assert!(!Path::new("/new").exists());
}

#[test]
fn frozen_root_has_writable_volumes_and_shows_what_they_hide() {
    if !has_namespaces() {
        return;
    }
    let store = Arc::new(Store::new().unwrap());
    fs::create_dir(store.path("volume")).unwrap();
    let mut root = root(&store, "only", Path::new("/"));
    let kept = root.keep_base().unwrap().join("etc/passwd");
    root.mount(Path::new("volume"), Path::new("/etc"), false).unwrap();
    root.freeze();
    assert!(root.find(&kept).is_some() && root.find(Path::new("/etc/passwd")).is_none());
    let script = format!("touch /etc/a /usr/a /tmp/a 2>&1 | wc -l; ls /etc {}", kept.display());
    let lines = run(shell(root, &script)).unwrap();
    assert_eq!(lines, ["0 2", "0 /.machine/etc/passwd", "0 ", "0 /etc:", "0 a"]);
}

#[test]
fn command_inside_a_container_has_its_files_and_its_user() {
    if !has_namespaces() {
        return;
    }
    let root = root(&Arc::new(Store::new().unwrap()), "only", Path::new("/"));
    let mut container = shell(root, "echo private > /etc/note; exec sleep 60").spawn().unwrap();
    container.advance(crate::driver::at(Duration::ZERO)).unwrap();
    let mut command = launch(&["sh", "-c", "sleep 5; echo $(cat /etc/note) $(id -u) $(hostname)"]);
    command.inside(container.interior(), "/bin/sh".into());
    assert_eq!(run(command).unwrap(), ["5 private 1000 box"]);
    assert!(finish(&mut container, Duration::ZERO).unwrap().1.is_some());
}

#[test]
fn command_signals_the_processes_of_its_container_and_ends_with_them() {
    if !has_namespaces() {
        return;
    }
    let root = root(&Arc::new(Store::new().unwrap()), "only", Path::new("/"));
    let mut container = shell(root, "sleep 60; echo late").spawn().unwrap();
    let start = crate::driver::at(Duration::ZERO);
    container.advance(start).unwrap();
    let inside = |script: &str| {
        let mut command = launch(&["sh", "-c", script]);
        command.inside(container.interior(), "/bin/sh".into());
        command
    };
    assert_eq!(run(inside("kill -0 2 && cat /proc/2/comm")).unwrap(), ["0 sleep"]);
    for has_ended_itself in [true, false] {
        let root = self::root(&Arc::new(Store::new().unwrap()), "only", Path::new("/"));
        let mut container = shell(root, "sleep 60").spawn().unwrap();
        container.advance(start).unwrap();
        let mut command = launch(&["sh", "-c", "sleep 1000 | cat"]);
        command.inside(container.interior(), "/bin/sh".into());
        let mut command = command.spawn().unwrap();
        command.advance(start).unwrap();
        if has_ended_itself {
            assert_eq!(finish(&mut container, Duration::ZERO).unwrap().1, Some(Exit::Status(0)));
        }
        drop(container);
        assert_eq!(
            finish(&mut command, Duration::ZERO).unwrap().1,
            Some(Exit::Signal(libc::SIGKILL))
        );
    }
}

#[test]
fn program_of_root_has_its_rights_and_any_user_binds_any_port() {
    if !has_namespaces() || !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    // Only root can give the folder away.
    let _ = std::os::unix::fs::chown(folder.path(), Some(1234), Some(1234));
    fs::set_permissions(folder.path(), PermissionsExt::from_mode(0o700)).unwrap();
    let script = "import socket; open('out', 'w'); socket.socket().bind(('', 443))";
    let mut launch = launch(&["python3", "-c", script]);
    launch.directory(folder.path());
    assert_eq!(run(launch).unwrap(), [""; 0]);
    assert!(!folder.path().join("out").exists());
}

/// Prints each file of the kernel that could be changed. It only asks, so it harms nothing if it finds one.
const CHANGEABLE: &str = r"
import os, sys
def is_changeable(path):
    found = os.lstat(path)
    is_allowed = found.st_uid == os.geteuid() or os.access(path, os.W_OK)
    return is_allowed and not os.statvfs(path).f_flag & os.ST_RDONLY
paths = ['/proc/' + name for name in os.listdir('/proc') if not name.isdigit()]
paths += ['/proc/sys/vm/max_map_count', '/sys', '/sys/fs/cgroup', '/sys/kernel'] + sys.argv[1:]
print([it for it in paths if os.path.exists(it) and not os.path.islink(it) and is_changeable(it)])
print(bool(os.statvfs('/proc/sys').f_flag & os.ST_RDONLY), os.access('/proc/self/oom_score_adj', os.W_OK))
";

#[test]
fn no_program_can_change_a_file_of_the_kernel() {
    if !has_namespaces() || !has_python() {
        return;
    }
    let expected = ["0 []", "0 True True"];
    assert_eq!(run(launch(&["python3", "-c", CHANGEABLE])).unwrap(), expected);
    let store = Arc::new(Store::new().unwrap());
    for user in [0, 1000] {
        let script =
            "python3 -c \"$0\" /dev/null /dev/zero /dev/full /dev/tty /dev/random /dev/urandom";
        let script = format!("{script}; echo > /dev/null");
        let start = |words: &[&str]| {
            let mut launch = launch(words);
            let root = root(&store, &format!("{user}-{}", words.len()), Path::new("/"));
            launch.root(Arc::new(root), [user, user], "/bin/sh".into()).directory("/");
            launch
        };
        assert_eq!(run(start(&["sh", "-c", &script, CHANGEABLE])).unwrap(), expected);
        let input = "python3 -c 'import os; print(os.fstatvfs(0).f_flag & os.ST_RDONLY)'";
        assert_eq!(run(start(&["sh", "-c", input])).unwrap(), ["0 1"]);
        let mut container = start(&["sh", "-c", "sleep 60"]).spawn().unwrap();
        container.advance(crate::driver::at(Duration::ZERO)).unwrap();
        let mut command = launch(&["sh", "-c", &script, CHANGEABLE]);
        command.inside(container.interior(), "/bin/sh".into());
        assert_eq!(run(command).unwrap(), expected);
    }
}

#[test]
fn copy_of_the_kernel_settings_has_the_changes_of_earlier_containers() {
    if !has_namespaces() {
        return;
    }
    let store = Arc::new(Store::new().unwrap());
    // It writes nothing unless the file is a copy.
    let script = "file=/proc/sys/vm/max_map_count; test $(stat -f -c %T $file) = overlayfs && cat $file && \
                  { (echo 12345 > $file) 2> /dev/null; cat $file /proc/sys/kernel/hostname; }";
    let start = |name, shared: Option<&str>, is_writable| {
        let mut root = root(&store, name, Path::new("/"));
        root.copy_kernel_settings(shared.map(Path::new), is_writable).unwrap();
        run(shell(root, script)).unwrap().join(",").replace("0 ", "")
    };
    let real = fs::read_to_string("/proc/sys/vm/max_map_count").unwrap().trim().to_owned();
    assert_eq!(start("before", Some("node"), false), format!("{real},{real},box"));
    assert_eq!(start("writer", Some("node"), true), format!("{real},12345,box"));
    assert_eq!(start("after", Some("node"), false), "12345,12345,box");
    assert_eq!(start("elsewhere", None, true), format!("{real},12345,box"));
}

#[test]
fn permission_hint_is_added_only_when_access_is_denied() {
    if !has_namespaces() {
        return;
    }
    for (program, is_denied) in [("/etc/passwd", true), ("/no/such/file", false)] {
        let store = Arc::new(Store::new().unwrap());
        let root = Root::new(store, "root", &Base::of_machine(&[]).unwrap()).unwrap();
        let mut launch = launch(&[program]);
        launch.root(Arc::new(root), [0, 0], program.into()).permission_hint("a hint");
        let error = launch.spawn().err().unwrap().to_string();
        assert_eq!(error.ends_with("; a hint"), is_denied, "{error}");
    }
}
