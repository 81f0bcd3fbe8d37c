//! Replaces the times in the results of `stat` and `statx`.

use super::FileId;
use crate::posix::file_times::translate;

const NANOS: i64 = 1_000_000_000;

pub(super) fn revise_statx(found: &mut libc::statx) {
    let device = libc::makedev(found.stx_dev_major, found.stx_dev_minor);
    let (file, real_now) = (FileId { device, inode: found.stx_ino }, real_now());
    let others = [&mut found.stx_atime, &mut found.stx_ctime, &mut found.stx_mtime];
    let stamps = others.map(|stamp| (stamp, false)).into_iter();
    for (stamp, is_creation) in stamps.chain([(&mut found.stx_btime, true)]) {
        let old = [stamp.tv_sec, stamp.tv_nsec.into()];
        let [seconds, nanos] = revise(file, old, is_creation, real_now);
        (stamp.tv_sec, stamp.tv_nsec) = (seconds, nanos as u32);
    }
}

pub(super) fn revise_stat(found: &mut libc::stat) {
    let (file, real_now) = (FileId { device: found.st_dev, inode: found.st_ino }, real_now());
    for (seconds, nanos) in [
        (&mut found.st_atime, &mut found.st_atime_nsec),
        (&mut found.st_ctime, &mut found.st_ctime_nsec),
        (&mut found.st_mtime, &mut found.st_mtime_nsec),
    ] {
        [*seconds, *nanos] = revise(file, [*seconds, *nanos], false, real_now);
    }
}

fn revise(file: FileId, [seconds, nanos]: [i64; 2], is_creation: bool, real_now: i64) -> [i64; 2] {
    let Some(stamp) = seconds.checked_mul(NANOS).and_then(|whole| whole.checked_add(nanos)) else {
        return [seconds, nanos];
    };
    let stamp = translate(file, stamp, is_creation, real_now);
    [stamp.div_euclid(NANOS), stamp.rem_euclid(NANOS)]
}

/// The system call bypasses our clock.
fn real_now() -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes only to `time`.
    unsafe { libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_REALTIME, &raw mut time) };
    time.tv_sec * NANOS + time.tv_nsec
}
