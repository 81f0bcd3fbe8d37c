//! The bugs that a search finds with power losses, full disks and failed syncs.

use std::fs::{self, File};
use std::io::{self, BufRead, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use anatomy_cluster::{Chaos, Failure, Program, Result, Search, Sim, sim};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::{assert_contains, secs, shell, shell_on};

/// Stores each line with `save`, and answers `get` with the file `state`.
pub fn serve(save: fn(&str) -> io::Result<()>) {
    serve_with(save, || fs::read_to_string("state").unwrap_or("none".to_owned()));
}

pub fn serve_with(save: impl Fn(&str) -> io::Result<()>, get: impl Fn() -> String) {
    for socket in std::net::TcpListener::bind("0.0.0.0:7").unwrap().incoming().flatten() {
        let mut line = String::new();
        _ = socket.set_read_timeout(Some(secs(2)));
        _ = io::BufReader::new(&socket).read_line(&mut line);
        let reply = match line.strip_suffix('\n') {
            Some("get") => get(),
            Some(value) if save(value).is_ok() => "ok".to_owned(),
            _ => continue,
        };
        _ = (&socket).write_all(format!("{reply}\n").as_bytes());
    }
}

pub async fn ask(line: &str) -> Result<String> {
    let exchange = async {
        let mut socket = BufReader::new(TcpStream::connect("db:7").await?);
        socket.write_all(format!("{line}\n").as_bytes()).await?;
        let mut reply = String::new();
        socket.read_line(&mut reply).await?;
        Ok(reply.strip_suffix('\n').ok_or("no reply")?.to_owned())
    };
    timeout(secs(2), exchange).await?
}

/// Replaces a value under chaos. It has to be whole afterwards, and new if the server has said so.
pub async fn replace_value(sim: Sim, program: Program, kinds: &[Chaos]) -> Result {
    let [old, new] = ["old", "new"].map(|word| word.repeat(1000));
    sim.program("db", program).await;
    ask(&old).await?;
    sleep(secs(40)).await;
    sim.chaos("db", kinds);
    let is_saved = ask(&new).await.is_ok();
    sleep(secs(1)).await;
    sim.heal();
    let value = sim.eventually(secs(200), async || ask("get").await).await?;
    assert!(value == old || value == new, "the file is damaged");
    assert!(value == new || !is_saved, "the value is lost");
    Ok(())
}

fn search(program: &Program, kinds: &[Chaos]) -> std::result::Result<Search, Failure> {
    sim().budget(60).try_search(async |sim| replace_value(sim, program.clone(), kinds).await)
}

#[track_caller]
fn assert_found(program: Program, kind: Chaos, symptom: &str, pin: &str) {
    let failure = search(&program, &[kind]).unwrap_err();
    assert_contains(&failure.message, symptom);
    assert_eq!(failure.schedule().to_string().replace('\n', "; "), pin, "{failure}");
    let test = async |sim| replace_value(sim, program.clone(), &[kind]).await;
    assert_contains(sim().schedule(pin).try_search(test).unwrap_err().message, symptom);
}

fn rename_before_sync() {
    serve(|value| {
        fs::write("state.new", value)?;
        fs::rename("state.new", "state")?;
        File::open("state")?.sync_all()?;
        File::open(".")?.sync_all()
    });
}

pub fn atomic_rename() {
    serve(|value| {
        fs::write("state.new", value)?;
        File::open("state.new")?.sync_all()?;
        fs::rename("state.new", "state")?;
        File::open(".")?.sync_all()
    });
}

#[test]
fn rename_before_the_sync_leaves_a_name_without_its_data() {
    require!();
    let pin = "power off db during its 1st sync of state, for 500ms; keep names without their data";
    assert_found(Program::function(rename_before_sync), Chaos::PowerLoss, "damaged", pin);
}

#[test]
fn overwrite_of_several_sectors_is_torn() {
    require!();
    let program = Program::function(|| {
        serve(|value| {
            let file = File::options().create(true).truncate(false).write(true).open("state")?;
            file.write_all_at(value.as_bytes(), 0)?;
            file.sync_all()
        });
    });
    let pin = "power off db during its 1st sync of state, for 500ms; tear unsynced writes";
    assert_found(program, Chaos::PowerLoss, "damaged", pin);
}

fn append(value: &str) -> io::Result<File> {
    let mut file = File::options().create(true).append(true).open("log")?;
    file.write_all(value.as_bytes())?;
    Ok(file)
}

/// Ignores an incomplete record at the end, but no other damage.
fn last_record() -> String {
    let log = fs::read("log").unwrap_or_default();
    let (records, _) = log.as_chunks::<3000>();
    records.last().map_or_default(|record| String::from_utf8_lossy(record).into_owned())
}

#[test]
fn log_reader_meets_zeros_at_the_end() {
    require!();
    let program = Program::function(|| serve_with(|value| append(value)?.sync_all(), last_record));
    let pin = "power off db during its 1st sync of log, for 500ms; leave zeros in appended data";
    assert_found(program, Chaos::PowerLoss, "damaged", pin);
}

#[test]
fn retry_of_a_failed_sync_succeeds_without_the_data() {
    require!();
    let program = Program::function(|| {
        let save =
            |value: &str| append(value).and_then(|it| it.sync_all().or_else(|_| it.sync_all()));
        serve_with(save, last_record);
    });
    let pin = "fail the disk of db during its 1st sync of log, for 1ms";
    assert_found(program, Chaos::FailingDisk, "the file is damaged", pin);
}

#[test]
fn file_without_a_name_is_damaged_once_it_has_one() {
    require!();
    let program = Program::function(|| {
        serve(|value| {
            match File::options().write(true).custom_flags(libc::O_TMPFILE).open(".") {
                // Before Linux 6.10, an overlay has no such files.
                Err(_) if fs::canonicalize(".")? != Path::new("/data") => {
                    fs::write("state.new", value)?;
                }
                file => {
                    let mut file = file?;
                    file.write_all(value.as_bytes())?;
                    let own = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
                    _ = fs::remove_file("state.new");
                    std::process::Command::new("ln").args(["-L", &own, "state.new"]).status()?;
                }
            }
            if std::env::var_os("SYNC").is_some() {
                File::open("state.new")?.sync_all()?;
            }
            fs::rename("state.new", "state")?;
            File::open(".")?.sync_all()
        });
    });
    for program in [program.clone(), program.current_dir("/usr/share")] {
        assert_contains(search(&program, &[Chaos::PowerLoss]).unwrap_err().message, "damaged");
        search(&program.env("SYNC", "1"), &[Chaos::PowerLoss]).unwrap();
    }
}

#[test]
#[expect(unsafe_code, reason = "the standard library lacks this call")]
fn overwrite_through_a_mapping_is_torn() {
    require!();
    let program = Program::function(|| {
        serve(|value| {
            let file = File::options()
                .create(true)
                .truncate(false)
                .read(true)
                .write(true)
                .open("state")?;
            let (size, fd) = (value.len(), file.as_raw_fd());
            file.set_len(size as u64)?;
            // SAFETY: the new mapping has room for the value.
            unsafe {
                let place = libc::mmap(
                    std::ptr::null_mut(),
                    size,
                    libc::PROT_WRITE,
                    libc::MAP_SHARED,
                    fd,
                    0,
                );
                place.copy_from(value.as_ptr().cast(), size);
                check(libc::msync(place, size, libc::MS_SYNC))
            }
        });
    });
    let pin = "power off db during its 1st sync of state, for 500ms; tear unsynced writes";
    assert_found(program, Chaos::PowerLoss, "damaged", pin);
}

fn check(result: i32) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[test]
#[expect(unsafe_code, reason = "the standard library lacks this call")]
fn exchange_of_names_works_and_needs_a_sync() {
    require!();
    let program = Program::function(|| {
        serve(|value| {
            File::options().create(true).append(true).open("state")?;
            fs::write("state.new", value)?;
            File::open("state.new")?.sync_all()?;
            let (here, new, old) = (libc::AT_FDCWD, c"state.new".as_ptr(), c"state".as_ptr());
            // SAFETY: both names end with a zero.
            check(unsafe { libc::renameat2(here, new, here, old, libc::RENAME_EXCHANGE) })?;
            std::env::var_os("SYNC").map_or(Ok(()), |_| File::open(".")?.sync_all())
        });
    });
    for program in [program.clone(), program.current_dir("/usr/share")] {
        let failure = search(&program, &[Chaos::PowerLoss]).unwrap_err();
        assert_contains(&failure.message, "the value is lost");
        assert_contains(failure, "the exchange of");
        search(&program.env("SYNC", "1"), &[Chaos::PowerLoss]).unwrap();
    }
}

#[test]
#[expect(unsafe_code, reason = "the standard library lacks this call")]
fn full_disk_sends_what_fits() {
    require!();
    let program = Program::function(|| -> io::Result<()> {
        let (source, log) = (File::open("source")?, File::options().write(true).open("log")?);
        let mut offset = 10;
        // SAFETY: the call writes only to `offset`.
        let mut send = || unsafe {
            libc::sendfile(log.as_raw_fd(), source.as_raw_fd(), &raw mut offset, 1 << 20)
        };
        assert_eq!([send(), send()], [4096, -1]);
        assert_eq!((offset, &fs::read("log")?[..]), (4106, &fs::read("source")?[10..4106]));
        Ok(())
    });
    sim().run(async |sim| {
        shell_on(sim, "db", "seq 3000 > source; : > log").await?;
        sim.full_disk("db");
        let program = program.clone();
        sim.client("db", async move |env| program.run(&env).await).await
    });
}

#[test]
fn old_writes_of_an_idle_program_survive_a_power_loss() {
    require!();
    for (seconds, survives) in [(20, false), (40, true)] {
        sim().schedule("lose all unsynced writes").run(async |sim| {
            sim.program("db", shell("echo x > file; sleep 999"));
            sleep(secs(seconds)).await;
            sim.power_off("db");
            assert_eq!(sim.dir("db").join("file").exists(), survives);
            Ok(())
        });
    }
}

#[test]
fn disk_error_does_not_excuse_an_exit_long_after_it() {
    require!();
    let run = |seconds| {
        sim().try_run(async |sim| {
            let script = format!("sleep 2; mkdir a && exec sleep 999; sleep {seconds}; exit 7");
            sim.program("db", shell(&script));
            sleep(secs(1)).await;
            let fault = sim.full_disk("db");
            sleep(secs(3)).await;
            fault.end();
            sleep(secs(150)).await;
            Ok(())
        })
    };
    run(4).unwrap();
    assert_contains(run(6).unwrap_err().message, "exit status 7");
}

#[test]
fn program_and_test_see_the_age_of_each_others_files() {
    require!();
    sim().run(async |sim| {
        fs::write(sim.dir("db").join("put"), "x")?;
        let script = "sleep 100; for f in given put; do echo $(($(date +%s) - $(stat -c %Y $f))); done > ages";
        sim.program("db", shell(script).file("given", "x")).await;
        assert_eq!(fs::read_to_string(sim.dir("db").join("ages"))?, "100\n100\n");
        sleep(secs(5)).await;
        let age = sim.dir("db").join("ages").metadata()?.modified()?.elapsed()?;
        assert!(age.abs_diff(secs(5)).as_millis() < 10, "{age:?}");
        Ok(())
    });
}

#[test]
fn power_loss_reaches_any_working_directory() {
    require!();
    let temporary = tempfile::tempdir().unwrap();
    for directory in [env!("CARGO_MANIFEST_DIR"), "/usr/share", "/"] {
        let broken = Program::function(rename_before_sync).current_dir(directory);
        let failure = search(&broken, &[Chaos::PowerLoss]).unwrap_err();
        assert_contains(&failure.message, "damaged");
        assert_contains(failure.schedule(), "sync of state");
        search(&Program::function(atomic_rename).current_dir(directory), &[Chaos::PowerLoss])
            .unwrap();
    }
    sim().run(async |sim| {
        let script =
            "ls; echo > synced; sync synced; echo > unsynced; echo > /tmp/volatile; sleep 99";
        sim.program(
            "db",
            shell(&format!("ls /tmp/vol* 2> /dev/null; {script}")).current_dir(temporary.path()),
        );
        sleep(secs(1)).await;
        sim.power_off("db");
        sim.power_on("db");
        sleep(secs(1)).await;
        let lines = Vec::from_iter(sim.events().into_iter().map(|event| event.message));
        assert!(lines.contains(&"synced".to_owned()), "{lines:?}");
        assert!(!lines.contains(&"/tmp/volatile".to_owned()), "{lines:?}");
        Ok(())
    });
}

#[test]
fn power_loss_brings_back_the_files_of_the_machine() {
    require!();
    let script =
        "cat a b c d 2> /dev/null; ls; rm a; echo new > b; mv c d; echo new > a; mkdir e; sleep 99";
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    for name in ["a", "b", "c", "d"] {
        fs::write(directory.path().join(name), name).unwrap();
    }
    let pin = "power off db after 1s of chaos, for 500ms";
    let run = sim().schedule(pin).run(async |sim| {
        sim.program("db", shell(script).current_dir(directory.path()));
        sim.chaos("db", &[Chaos::PowerLoss]);
        sleep(secs(2)).await;
        Ok(Vec::from_iter(sim.events().into_iter().map(|event| event.message)).join(" "))
    });
    assert_contains(&run.value, "abcda b c d");
    assert_eq!(run.value.matches("abcda b c d").count(), 2, "{}", run.value);
    assert_eq!(fs::read_to_string(directory.path().join("b")).unwrap(), "b");
}

#[test]
fn full_disk_writes_what_fits() {
    require!();
    for (before, size, expected) in
        [(100, 500, 350), (100, 9000, 4096), (0, 500, 0), (512, 512, 512)]
    {
        sim().run(async |sim| {
            shell_on(sim, "db", &format!("head -c {before} /dev/zero > log")).await?;
            sim.full_disk("db");
            let write = format!("dd if=/dev/zero bs={size} count=1 >> log");
            for _ in 0..2 {
                assert_contains(
                    format!("{:?}", shell_on(sim, "db", &write).await),
                    "No space left",
                );
                assert_eq!(sim.dir("db").join("log").metadata()?.len(), expected);
            }
            Ok(())
        });
    }
}

#[test]
fn program_that_exits_after_a_disk_error_starts_again() {
    require!();
    let panics = Program::function(|| {
        loop {
            append("record").and_then(|file| file.sync_all()).unwrap();
            std::thread::sleep(secs(1));
        }
    });
    for program in [shell("set -e; while :; do echo record >> log; sleep 1; done"), panics] {
        for begin in [Sim::full_disk, Sim::failing_disk] as [fn(Sim, &'static str) -> _; 2] {
            sim().run(async |sim| {
                sim.program("db", &program);
                sleep(secs(2)).await;
                let fault = begin(sim, "db");
                sleep(secs(45)).await;
                fault.end();
                let length = || Ok::<_, io::Error>(sim.dir("db").join("log").metadata()?.len());
                let before = length()?;
                sleep(secs(3)).await;
                assert!(length()? > before);
                Ok(())
            });
        }
    }
}

#[test]
fn pin_at_a_file_change_survives_an_added_write() {
    require!();
    let program = Program::function(|| {
        serve(|value| {
            if std::env::var_os("LOG").is_some() {
                fs::write("audit.log", value)?;
            }
            fs::write("state", value)
        });
    });
    let pin = "kill db before its 2nd change of state, for 500ms";
    assert_found(program.clone(), Chaos::Kill, "damaged", pin);
    assert_found(program.env("LOG", "1"), Chaos::Kill, "damaged", pin);
}

#[test]
fn report_of_a_crash_loop_shows_the_fault_and_the_lost_file() {
    require!();
    let script = "if [ -e dir ]; then test -s dir/version || exit 1
        else mkdir dir; sync dir; echo 1 > dir/version; fi; sleep 999";
    let failure = sim().budget(10).try_search(async |sim| {
        sim.program("app", shell(script));
        sim.restart_on_error("app");
        sleep(secs(1)).await;
        sim.chaos("app", &[Chaos::PowerLoss]);
        sleep(secs(60)).await;
        assert!(!fs::read(sim.dir("app").join("dir/version"))?.is_empty());
        Ok(())
    });
    let report = failure.unwrap_err().to_string();
    let (_, timeline) = report.split_once("faults and notes (the date is 2027-01-01)").unwrap();
    for part in ["power off app", "dir/version", "such lines)"] {
        assert_contains(timeline, part);
    }
}

#[test]
fn faults_reach_every_volume_of_a_pod() {
    require!();
    let claim = |name| {
        let spec = "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}";
        format!(
            "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}}, spec: {spec}}}"
        )
    };
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: db}, spec: {
        containers: [{name: db, image: db, volumeMounts: [{name: a, mountPath: /data}, {name: b, mountPath: /wal}]}],
        volumes: [{name: a, persistentVolumeClaim: {claimName: a}}, {name: b, persistentVolumeClaim: {claimName: b}}]}}";
    let script = "echo found $(ls /wal); echo > /wal/synced; sync /wal/synced; echo > /wal/unsynced
        while echo >> /wal/synced; do sleep 1; done 2> /dev/null; echo full; sleep 999";
    let run = sim().nodes(1).schedule("lose all unsynced writes").run(async |sim| {
        sim.program_image("db", shell(script));
        sim.kubectl().apply(&[&claim("a"), &claim("b"), pod].join("\n---\n")).await?;
        sleep(secs(20)).await;
        let node = sim.hosts("db");
        sim.power_off(node.clone());
        sim.power_on(node.clone());
        sleep(secs(40)).await;
        sim.full_disk(node);
        sleep(secs(5)).await;
        let lines = sim.events().into_iter().map(|event| event.message);
        Ok(Vec::from_iter(lines.filter(|line| line.starts_with("found") || line == "full")))
    });
    assert_eq!(run.value, ["found", "found synced", "full"]);
}
