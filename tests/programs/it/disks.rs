//! The files of programs, and the cache of prepared disks.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::time::UNIX_EPOCH;

use anatomy_cluster::{Program, Sim, sim};
use tokio::time::sleep;

use crate::{assert_contains, rerun, secs, shell, shell_on};

#[test]
fn test_and_programs_of_a_host_share_its_disk() {
    require!();
    sim().run(async |sim| {
        let early = sim.dir("box");
        fs::write(early.join("given"), "early ")?;
        let program =
            shell("cat given default > result").file("given", "replaced").file("./default", "file");
        sim.program("box", program).await;
        assert_eq!(fs::read_to_string(early.join("result"))?, "early file");
        fs::write(sim.dir("box").join("late"), " late")?;
        assert_eq!(shell_on(sim, "box", "cat result late").await?, "early file late");
        assert_eq!(shell_on(sim, "other", "ls").await?, "");
        Ok(())
    });
}

#[test]
fn files_outside_of_the_disk_survive_a_kill_but_no_power_loss() {
    require!();
    let run = sim().run(async |sim| {
        let script = "for f in /tmp/a /var/tmp/a; do echo >> $f; done; echo $(cat /tmp/a /var/tmp/a | wc -l); sleep 99";
        sim.program("box", shell(script));
        sleep(secs(1)).await;
        sim.restart("box");
        sleep(secs(1)).await;
        sim.power_off("box");
        sim.power_on("box");
        sleep(secs(1)).await;
        let lines = sim.events().into_iter().filter(|event| event.message.len() == 1);
        Ok(Vec::from_iter(lines.map(|event| event.message)))
    });
    assert_eq!(run.value, ["2", "4", "2"]);
    assert!(!fs::exists("/var/tmp/a").unwrap());
}

#[test]
fn scripts_on_the_disk_and_in_a_temporary_directory_run() {
    require!();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tool");
    fs::write(&path, "#!/bin/sh\ncat tool | wc -l").unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    let programs = [
        Program::new("/data/tool").file("tool", "#!/bin/sh\necho 1"),
        Program::new("sh").arg("tool").current_dir(directory.path()),
    ];
    for program in programs {
        let test = async |sim: Sim| {
            let program = program.clone();
            sim.client("box", async move |env| program.output(&env).await).await
        };
        assert_eq!(sim().run(test).value, "1\n");
    }
}

/// Returns what a prepared disk contains.
fn prepared(input: &str) -> String {
    let preparation =
        shell("mkdir -m 700 d; cp input d/copy; ln -s d/copy link; sleep 60; date +%R > time");
    output(&shell("stat -c %a d; cat link time").file("input", input).prepare(preparation))
}

fn output(program: &Program) -> String {
    let test = async |sim: Sim| {
        let program = program.clone();
        sim.client("box", async move |env| program.output(&env).await).await
    };
    sim().run(test).value
}

#[test]
fn prepared_disk_follows_its_input() {
    require!();
    assert_eq!(["a", "b", "a"].map(prepared), ["700\na00:01\n", "700\nb00:01\n", "700\na00:01\n"]);
}

#[test]
fn cache_survives_parallel_and_interrupted_tests_and_is_bounded() {
    require!();
    if let Ok(input) = std::env::var("CHILD") {
        return assert_contains(prepared(&input), &input);
    }
    let cache = tempfile::tempdir().unwrap();
    fs::write(cache.path().join("anatomy.partial"), vec![1; 100_000]).unwrap();
    for number in 0..40 {
        fs::write(cache.path().join(format!("{number}.anatomy-disk")), "").unwrap();
    }
    let children = ["x", "x", "y", "x"].map(|input| {
        let mut child =
            rerun("disks::cache_survives_parallel_and_interrupted_tests_and_is_bounded", input);
        child
            .env("ANATOMY_DISKS", cache.path())
            .stdout(std::process::Stdio::null())
            .spawn()
            .unwrap()
    });
    for mut child in children {
        assert!(child.wait().unwrap().success());
    }
    let paths = fs::read_dir(&cache).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| path.extension().is_none_or(|it| it != "lock"));
    let sizes = Vec::from_iter(paths.map(|path| path.metadata().unwrap().len()));
    assert_eq!(sizes.len(), 34, "32 archives and two manifests");
    assert_eq!(sizes.iter().filter(|size| **size > 0).count(), 4);
}

#[test]
fn prepared_disk_follows_the_files_of_this_machine() {
    require!();
    let directory = tempfile::tempdir().unwrap();
    let path = |name| directory.path().join(name);
    let write = |name, text| {
        fs::write(path(name), text).unwrap();
        // As after `cp -p`, or in the Nix store.
        File::open(path(name)).unwrap().set_modified(UNIX_EPOCH).unwrap();
    };
    fs::create_dir(path("parts")).unwrap();
    write("parts/1", "a");
    let preparation = shell("cat parts/* optional > /data/all; true").current_dir(directory.path());
    let program = shell("cat all").prepare(preparation);
    assert_eq!(output(&program), "a");
    for (name, text, expected) in
        [("parts/1", "b", "b"), ("parts/2", "c", "bc"), ("optional", "d", "bcd")]
    {
        write(name, text);
        assert_eq!(output(&program), expected);
    }
}

#[test]
fn cache_is_reused_unless_it_is_damaged() {
    require!();
    let Some(cache) = std::env::var_os("CHILD") else {
        let cache = tempfile::tempdir().unwrap();
        let path = cache.path().to_str().unwrap();
        let mut child = rerun("disks::cache_is_reused_unless_it_is_damaged", path);
        let output = child.env("ANATOMY_DISKS", path).output().unwrap();
        return assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    let expected = prepared("intact");
    let find = |extension: &str| {
        let mut paths = fs::read_dir(&cache).unwrap().map(|entry| entry.unwrap().path());
        paths.find(|path| path.extension().unwrap() == extension).unwrap()
    };
    let archive = find("anatomy-disk");
    // A removed archive has no links left.
    let is_rebuilt = || {
        let old = File::open(&archive).unwrap();
        assert_eq!(prepared("intact"), expected);
        old.metadata().unwrap().nlink() == 0
    };
    for path in [&archive, &find("anatomy-inputs")] {
        assert!(!is_rebuilt());
        let length = fs::read(path).unwrap().len();
        for zeros in [0, length] {
            fs::write(path, vec![0; zeros]).unwrap();
            assert!(is_rebuilt(), "{} has {zeros} zeros", path.display());
        }
    }
}
