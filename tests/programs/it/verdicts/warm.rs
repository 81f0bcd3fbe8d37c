//! No run sees what an earlier warm run has left.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anatomy_cluster::{Chaos, Program, Result, Sim, sim};
use axum::Router;
use tokio::time::sleep;

use super::{assert_fails, fetch, serve, serve_process};
use crate::{assert_contains, secs};

/// It tries once to send a receipt, and ignores errors.
fn shop() {
    serve_process(Router::new().fallback(async || {
        _ = tokio::time::timeout(secs(2), tokio::net::TcpStream::connect("mail:80")).await;
    }));
}

/// A stub stores the receipt with `store`, in a file that no earlier run should have left.
async fn receipt_is_sent(sim: Sim, outbox: PathBuf, store: fn(&Path)) -> Result {
    let file = outbox.clone();
    sim.host("mail", async move |_| {
        tokio::net::TcpListener::bind("0.0.0.0:80").await?.accept().await?;
        store(&file);
        serve(Router::new()).await
    });
    sim.program("app", Program::function(shop)).await;
    sim.chaos("app", &[Chaos::Partition, Chaos::DnsFailure]);
    fetch(sim, "order").await?;
    sim.heal();
    sleep(secs(5)).await;
    assert!(outbox.exists(), "no receipt was sent");
    Ok(())
}

/// The processes of a search share it.
fn scratch(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("receipts").join(name);
    _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(&directory).unwrap();
    directory
}

fn write(path: &Path) {
    fs::write(path, "receipt").unwrap();
}

#[test]
fn file_that_is_named_after_the_process_hides_no_bug() {
    require!();
    let directory = scratch("process");
    let stores: [fn(&Path); 3] = [
        write,
        |path| fs::create_dir(path).unwrap(),
        |path| {
            std::thread::spawn({
                let path = path.to_owned();
                move || write(&path)
            })
            .join()
            .unwrap()
        },
    ];
    for (number, store) in stores.into_iter().enumerate() {
        let outbox = || directory.join(format!("{number}-{}", std::process::id()));
        let result =
            sim().budget(30).try_search(async |sim| receipt_is_sent(sim, outbox(), store).await);
        assert_fails(result, "no receipt was sent");
    }
}

#[test]
fn command_that_resets_a_fixture_is_not_skipped() {
    require!();
    let directory = scratch("command");
    let summary = sim().budget(5).search(async |sim| {
        Command::new("rm").arg("-f").arg(directory.join("outbox")).status()?;
        sim.program("app", Program::function(shop)).await;
        sim.chaos("app", &[Chaos::Pause]);
        fetch(sim, "").await
    });
    assert_contains(summary, "no warm starts, because the test has started a command or a thread");
}

#[test]
fn files_that_end_with_a_run_keep_it_warm() {
    require!();
    let summary = sim().budget(8).search(async |sim| {
        sim.program("app", Program::function(shop)).await;
        sim.chaos("app", &[Chaos::Pause]);
        let directory = tempfile::tempdir()?;
        [directory.path(), &sim.dir("app"), &sim.dir("test")]
            .iter()
            .for_each(|it| write(&it.join("file")));
        fetch(sim, "").await
    });
    assert_contains(summary, "\n  warm starts: ");
}

#[test]
fn write_to_a_mapping_without_access_times_is_undone() {
    /// Increments the file's first byte, and returns its old value.
    #[expect(unsafe_code)]
    fn count(file: &File) -> u8 {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the file has a byte, and only this thread uses the mapping.
        unsafe {
            let map =
                libc::mmap(std::ptr::null_mut(), 1, access, libc::MAP_SHARED, file.as_raw_fd(), 0);
            let old = map.cast::<u8>().replace(1);
            libc::munmap(map, 1);
            old
        }
    }
    fn main() {
        let mut options = File::options();
        let file =
            options.read(true).write(true).create(true).custom_flags(libc::O_NOATIME).open("count");
        let file: &File = Box::leak(Box::new(file.unwrap()));
        file.set_len(4096).unwrap();
        serve_process(Router::new().fallback(async move || count(file).to_string()));
    }
    require!();
    let summary = sim().budget(6).search(async |sim| {
        sim.program("app", Program::function(main)).await;
        sim.chaos("app", &[Chaos::Pause]);
        assert_eq!(sim.get("http://app/").await?.body(), "0");
        Ok(())
    });
    assert_contains(summary, "\n  warm starts: ");
}
