//! In-process hosts with real files are inconclusive if a fault could change the verdict, and only then.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anatomy_cluster::{Chaos, Failure, Result, Search, sim};
use axum::Router;
use tokio::time::sleep;

use super::{assert_fails, fetch, serve};
use crate::secs;

/// A host calls `start` at each start, and `handle` for a request before a power loss and for one after it.
fn search<T: Send + Sync + 'static>(
    open: fn(PathBuf) -> io::Result<T>,
    start: fn(&T) -> io::Result<()>,
    handle: fn(&T) -> io::Result<()>,
) -> Result<Search, Failure> {
    sim().budget(15).try_search(async |sim| {
        let shared = Arc::new(open(sim.dir("app"))?);
        sim.host("app", async move |_| {
            start(&shared)?;
            let shared = shared.clone();
            serve(Router::new().fallback(async move || handle(&shared).unwrap())).await
        });
        sleep(secs(1)).await;
        sim.chaos("app", &[Chaos::PowerLoss, Chaos::FullDisk]);
        fetch(sim, "").await?;
        sim.heal();
        fetch(sim, "").await
    })
}

fn open_lock(directory: &Path) -> io::Result<File> {
    File::options().read(true).write(true).create(true).truncate(false).open(directory.join("lock"))
}

#[test]
fn lock_file_matters_only_if_it_has_content() {
    search(Ok, |it| Ok(open_lock(it)?.try_lock()?), |_| Ok(())).unwrap();
    let with_owner = search(Ok, |it| open_lock(it)?.write_all(b"me"), |_| Ok(()));
    assert_fails(with_owner, "app reads lock, but");
}

#[test]
fn listing_matters_only_if_it_has_more_than_logs() {
    let list = |directory: &PathBuf| {
        fs::read_dir(directory)?.try_for_each(|entry| entry?.path().metadata().map(drop))
    };
    let log = |it: &PathBuf| {
        File::options().create(true).append(true).open(it.join("log"))?.write_all(b"a")
    };
    search(Ok, list, log).unwrap();
    assert_fails(search(Ok, list, |it| fs::write(it.join("done"), "")), "app reads done, but");
}

#[test]
fn temporary_file_of_one_request_does_not_matter() {
    let spool = |_: &PathBuf| {
        let mut file = tempfile::NamedTempFile::new()?;
        file.write_all(b"upload")?;
        let directory = tempfile::tempdir()?;
        fs::write(directory.path().join("a"), fs::read(file.path())?)?;
        fs::read(directory.path().join("a")).map(drop)
    };
    search(Ok, |_| Ok(()), spool).unwrap();
}

#[test]
fn write_through_a_handle_from_the_test_matters() {
    let open = |directory: PathBuf| File::create_new(directory.join("state"));
    let result = search(
        open,
        |file| file.read_at(&mut [0], 0).map(drop),
        |file| file.write_all_at(b"paid", 0),
    );
    assert_fails(result, "app reads state, but");
}

#[test]
fn write_in_a_joined_thread_matters() {
    fn in_thread(directory: &Path, work: fn(PathBuf) -> io::Result<()>) -> io::Result<()> {
        let path = directory.join("state");
        std::thread::spawn(move || work(path)).join().unwrap()
    }
    let write = |it: &PathBuf| in_thread(it, |path| fs::write(path, "paid"));
    assert_fails(
        search(Ok, |it| Ok(_ = fs::read(it.join("state"))), write),
        "app reads state, but",
    );
    assert_fails(
        search(Ok, |it| in_thread(it, |path| Ok(_ = fs::read(path))), write),
        "app reads state, but",
    );
    search(Ok, |_| Ok(()), write).unwrap();
}
