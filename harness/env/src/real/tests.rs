//! Tests of [`Machine`] with real sockets and files.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::disk::Open;

/// A temporary directory for one test.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Self {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let path =
            std::env::temp_dir().join(format!("harness-env-{}-{number}", std::process::id()));
        std::fs::create_dir_all(&path).expect("a directory");
        Scratch(path)
    }

    fn env(&self) -> Env {
        Machine::new("program", &self.0).with_ip(IpAddr::V4(Ipv4Addr::LOCALHOST)).env()
    }

    fn mode(&self, path: &str) -> u32 {
        std::fs::metadata(self.0.join(path)).expect("it exists").permissions().mode() & 0o7777
    }

    fn set_mode(&self, path: &str, mode: u32) {
        std::fs::set_permissions(self.0.join(path), Permissions::from_mode(mode))
            .expect("it exists");
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // A directory that stays in the system's temporary directory is no failure.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

#[tokio::test]
async fn written_bytes_are_read_after_the_file_is_reopened() {
    let scratch = Scratch::new();
    let (disk, path) = (scratch.env().disk(), Path::new("member/wal/0.wal"));
    disk.create_dir_all(Path::new("member/wal")).await.expect("directories");
    disk.create_dir_all(Path::new("member/wal")).await.expect("existing directories");
    let file = disk.open(path, Open::OrCreate).await.expect("a file");
    file.write_at(0, b"hello, ").await.expect("a write");
    file.write_synced(7, b"world".to_vec()).await.expect("a write");
    file.sync().await.expect("a sync");
    disk.sync_dir(Path::new("member/wal")).await.expect("a sync");
    let again = scratch.env().disk().open(path, Open::Existing).await.expect("the file");
    assert_eq!(again.read_at(0, 100).await.expect("bytes"), b"hello, world");
    assert_eq!(again.read_at(7, 3).await.expect("bytes"), b"wor");
    assert_eq!(again.read_at(50, 3).await.expect("nothing behind the end"), b"");
    let kept = disk.open(path, Open::OrCreate).await.expect("the file");
    assert_eq!(kept.len().await.expect("a length"), 12);
    let emptied = disk.open(path, Open::Truncate).await.expect("the file");
    assert_eq!(emptied.len().await.expect("a length"), 0);
}

#[tokio::test]
async fn synced_writes_of_any_size_are_complete() {
    let scratch = Scratch::new();
    let file = scratch.env().disk().open(Path::new("wal"), Open::OrCreate).await.expect("a file");
    // Small writes run on the runtime's thread, large ones on another.
    let sizes = [100, 3, 8 << 10, (8 << 10) + 1, 300_000, 1, 5_000];
    let mut all: Vec<u8> = Vec::new();
    for (n, size) in sizes.into_iter().enumerate() {
        let bytes = vec![n as u8; size];
        file.write_synced(all.len() as u64, bytes.clone()).await.expect("a write");
        all.extend(bytes);
    }
    assert_eq!(file.read_at(0, all.len() + 1).await.expect("bytes"), all);
}

#[tokio::test]
async fn reserved_space_reads_as_zeros_and_never_shortens_the_file() {
    let scratch = Scratch::new();
    let file = scratch.env().disk().open(Path::new("wal"), Open::OrCreate).await.expect("a file");
    file.write_at(0, b"abc").await.expect("a write");
    assert!(file.reserve(6).await.expect("room"));
    assert_eq!(file.read_at(0, 10).await.expect("bytes"), b"abc\0\0\0");
    file.reserve(2).await.expect("room");
    assert_eq!(file.len().await.expect("a length"), 6);
    file.set_len(2).await.expect("shorter");
    assert_eq!(file.read_at(0, 10).await.expect("bytes"), b"ab");
}

#[tokio::test]
async fn directory_lists_sorted_names_after_rename_and_remove() {
    let scratch = Scratch::new();
    let disk = scratch.env().disk();
    for name in ["b", "a", "c"] {
        let file = disk.open(Path::new(name), Open::OrCreate).await.expect("a file");
        file.write_at(0, name.as_bytes()).await.expect("a write");
    }
    disk.rename(Path::new("c"), Path::new("a")).await.expect("a rename");
    let names = disk.list(Path::new("")).await.expect("names");
    assert_eq!(names, [PathBuf::from("a"), PathBuf::from("b")]);
    let file = disk.open(Path::new("a"), Open::Existing).await.expect("the file");
    assert_eq!(file.read_at(0, 10).await.expect("bytes"), b"c");
    disk.remove(Path::new("b")).await.expect("the file");
    let gone = disk.open(Path::new("b"), Open::Existing).await.err().expect("no such file");
    assert_eq!(gone.kind(), io::ErrorKind::NotFound);
    let nowhere = disk.list(Path::new("nowhere")).await.expect_err("no such directory");
    assert_eq!(nowhere.kind(), io::ErrorKind::NotFound);
}

#[tokio::test]
async fn connection_carries_bytes_both_ways_until_shutdown() {
    let scratch = Scratch::new();
    let env = scratch.env();
    let listener = env.listen(SocketAddr::from(([127, 0, 0, 1], 0))).await.expect("a port");
    let there = listener.local_addr();
    let (near, far) = tokio::join!(env.connect(there), listener.accept());
    let (mut near, mut far) = (near.expect("a connection"), far.expect("a connection"));
    assert_eq!((near.peer_addr(), far.local_addr()), (there, there));
    assert_eq!(near.local_addr(), far.peer_addr());
    near.write_all(b"ping").await.expect("a write");
    let mut request = [0; 4];
    far.read_exact(&mut request).await.expect("bytes");
    far.write_all(b"pong").await.expect("a write");
    far.shutdown().await.expect("an end");
    let mut response = Vec::new();
    near.read_to_end(&mut response).await.expect("bytes and EOF");
    assert_eq!((&request, response.as_slice()), (b"ping", &b"pong"[..]));
}

#[tokio::test]
async fn port_in_use_rejects_bind_and_closed_port_refuses_connections() {
    let scratch = Scratch::new();
    let env = scratch.env();
    let listener = env.listen(SocketAddr::from(([127, 0, 0, 1], 0))).await.expect("a port");
    let addr = listener.local_addr();
    let error = env.listen(addr).await.err().expect("an address in use");
    assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    drop(listener);
    let refused = env.connect(addr).await.err().expect("no listener");
    assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
}

#[tokio::test]
async fn random_stream_is_stable_in_a_process_and_differs_between_starts() {
    let scratch = Scratch::new();
    let env = scratch.env();
    assert_eq!(env.rng("election").bits(), env.rng("election").bits());
    assert_ne!(env.rng("election").bits(), env.rng("jitter").bits());
    assert_ne!(env.rng("election").bits(), scratch.env().rng("election").bits());
}

#[tokio::test]
async fn new_files_and_directories_belong_to_their_user_alone() {
    let scratch = Scratch::new();
    let disk = scratch.env().disk();
    let _lock = disk.lock(Path::new("data")).await.expect("a directory");
    disk.create_dir_all(Path::new("data/a/b")).await.expect("directories");
    disk.open(Path::new("data/file"), Open::OrCreate).await.expect("a file");
    let modes = ["data", "data/a", "data/a/b", "data/file"].map(|path| scratch.mode(path));
    assert_eq!(modes, [0o700, 0o700, 0o700, 0o600]);
}

#[tokio::test]
async fn making_private_leaves_shared_directories_and_foreign_files_unchanged() {
    let scratch = Scratch::new();
    let disk = scratch.env().disk();
    let make_private = async |dir: &str| {
        let is_own = |name: &std::ffi::OsStr| name != "foreign";
        disk.make_private(Path::new(dir), is_own).await.expect("rights")
    };
    for (dir, mode) in [("whole", 0o755), ("mixed", 0o755), ("sticky", 0o1777)] {
        std::fs::create_dir(scratch.0.join(dir)).expect("a directory");
        scratch.set_mode(dir, mode);
    }
    let files = ["whole/own", "mixed/own", "sticky/own", "mixed/foreign"];
    for file in files {
        std::fs::write(scratch.0.join(file), "").expect("a file");
        scratch.set_mode(file, 0o644);
    }
    std::os::unix::fs::symlink("../mixed/foreign", scratch.0.join("whole/link")).expect("a link");
    let dirs = ["whole", "mixed", "sticky"];
    for dir in dirs {
        assert_eq!((make_private(dir).await, make_private(dir).await), (true, false), "{dir}");
    }
    assert_eq!(dirs.map(|dir| scratch.mode(dir)), [0o700, 0o755, 0o1777]);
    assert_eq!(files.map(|file| scratch.mode(file)), [0o600, 0o600, 0o600, 0o644]);
    assert!(!make_private("missing").await);
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("a file")
}

#[test]
fn replaced_file_keeps_its_mode_and_its_links() {
    let scratch = Scratch::new();
    let [file, soft, chain, hard] = ["file", "soft", "chain", "hard"].map(|it| scratch.0.join(it));
    std::os::unix::fs::symlink("file", &soft).expect("a link");
    std::os::unix::fs::symlink(&soft, &chain).expect("a link");
    replace_file(&chain, "first").expect("the link leads to a new file");
    std::fs::set_permissions(&file, Permissions::from_mode(0o640)).expect("a mode");
    let opened = std::fs::File::open(&file).expect("a file");
    replace_file(&chain, "second").expect("room");
    assert_eq!((read(&file), scratch.mode("file")), ("second".into(), 0o640));
    assert_eq!(std::io::read_to_string(opened).expect("text"), "first");
    assert!(soft.is_symlink() && chain.is_symlink());

    std::fs::hard_link(&file, &hard).expect("a link");
    for text in ["a longer third", "4"] {
        replace_file(&file, text).expect("room");
        assert_eq!(read(&hard), text);
    }
    Replacement::with_mode(&soft, 0o600).and_then(Replacement::finish).expect("room");
    assert_eq!((read(&file), scratch.mode("file"), read(&hard)), ("".into(), 0o600, "4".into()));
    assert_eq!(scratch.0.read_dir().expect("a folder").count(), 4);
}

#[test]
fn unfinished_replacement_changes_nothing() {
    let scratch = Scratch::new();
    let [old, new] = ["old", "new"].map(|it| scratch.0.join(it));
    replace_file(&old, "old").expect("room");
    for path in [&old, &new] {
        Replacement::check(path).expect("it is writable");
        let mut replacement = Replacement::new(path).expect("it is writable");
        std::io::Write::write_all(&mut replacement, b"half").expect("room");
    }
    for wrong in ["", "missing/file", "missing/", "old/file"] {
        assert!(Replacement::check(&scratch.0.join(wrong)).is_err(), "{wrong}");
    }
    assert_eq!((read(&old), scratch.0.read_dir().expect("a folder").count()), ("old".into(), 1));
}

#[test]
fn pipes_and_descriptors_are_written_directly() {
    use std::os::fd::AsRawFd;
    let scratch = Scratch::new();
    let [pipe, log] = ["pipe", "log"].map(|it| scratch.0.join(it));
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).expect("a pipe");
    Replacement::check(&pipe).expect("it needs no reader");
    std::thread::scope(|scope| {
        scope.spawn(|| replace_file(&pipe, "text").expect("a reader"));
        assert_eq!(read(&pipe), "text");
    });
    replace_file(&log, "before, ").expect("room");
    let opened = std::fs::File::options().append(true).open(&log).expect("a file");
    replace_file(format!("/dev/fd/{}", opened.as_raw_fd()).as_ref(), "after").expect("room");
    assert_eq!(read(&log), "before, after");
}
