//! `stat` and the calls that change a file's timestamps. [`Dates`](crate::container::dates::Dates) maps them to virtual time.

use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;
use std::time::Duration;

use rustix::fs::{Mode, OFlags, major, minor, openat};
use rustix::io::Errno;

use super::{CONTINUE, DONE, Effect};
use crate::calls::Call;
use crate::container::dates::{Kind, is_recent};
use crate::identity::{self, FileId};
use crate::kernel::{Reply, stat_words, statx_words};
use crate::scheduler::Scheduler;
use crate::scheduler::spins::ATTEMPT;

impl Scheduler {
    /// Notes that a file is about to be written.
    pub(super) fn note_write(&self, file: &OwnedFd) {
        let Ok(status) = rustix::fs::fstat(file) else { return };
        let inode = self.below_overlay(file).unwrap_or([status.st_dev, status.st_ino]);
        self.settings.shared.dates.note_write(inode, self.clock.wall);
    }

    /// Returns the file that has the times of one on an overlay. After a restart, the overlay itself has whichever
    /// device number is free on the machine.
    fn below_overlay(&self, file: &OwnedFd) -> Option<FileId> {
        let path = identity::path_in_overlay(file)?;
        let place = self.settings.shared.root.as_ref()?.upgrade()?.existing(&path)?;
        rustix::fs::lstat(place).ok().map(|status| [status.st_dev, status.st_ino])
    }

    /// Notes the files that a call is about to create, remove, rename or touch.
    pub(super) fn note_change(
        &mut self,
        index: usize,
        call: Call,
        [first, second, third, fourth, ..]: [u64; 6],
    ) {
        use Call::*;
        let (here, at) =
            (|path| Some((libc::AT_FDCWD, path)), |folder: u64, path| Some((folder as i32, path)));
        let changes = |flags: u64| flags as i32 & (libc::O_CREAT | libc::O_TRUNC) != 0;
        let names = match call {
            open if changes(second) => [here(first), None],
            openat if changes(third) => [at(first, second), None],
            utimensat if second == 0 => {
                let file = self.process(index).descriptor(first as i32);
                return file.iter().for_each(|file| self.note_write(file));
            }
            creat | truncate | mkdir | unlink | rmdir => [here(first), None],
            mkdirat | unlinkat | utimensat => [at(first, second), None],
            rename | link => [here(first), here(second)],
            renameat | renameat2 | linkat => [at(first, second), at(third, fourth)],
            _ => return,
        };
        let task = &self.threads[index].task;
        let folder_and_name = |(folder, address)| {
            let path = task.absolute(folder, &self.process(index).read_path(address).ok()?)?;
            Some((task.look_up(path.parent()?)?, PathBuf::from(path.file_name()?)))
        };
        self.changes = names.into_iter().flatten().filter_map(folder_and_name).collect();
    }

    /// Looks at the files that the last call has changed, before the clock moves.
    pub(in crate::scheduler) fn observe_changes(&mut self) {
        for (folder, name) in std::mem::take(&mut self.changes) {
            let entry = openat(&folder, name, OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
            for fd in [folder].into_iter().chain(entry) {
                let Ok(file) = rustix::fs::fstat(&fd) else { continue };
                let inode = self.below_overlay(&fd).unwrap_or([file.st_dev, file.st_ino]);
                let times = [
                    (Kind::Modified, file.st_mtime, file.st_mtime_nsec),
                    (Kind::Changed, file.st_ctime, file.st_ctime_nsec),
                ];
                for (kind, seconds, nanos) in times {
                    let real = Duration::new(seconds as u64, nanos as u32);
                    self.settings.shared.dates.translate((inode, kind), real, self.clock.wall);
                }
            }
        }
    }

    /// Executes `stat` or one of its variants.
    pub(super) fn describe_file(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<Effect, Errno> {
        let [first, second, third, fourth, fifth, _] = arguments;
        let (folder, path, flags, address) = match call {
            Call::stat => (libc::AT_FDCWD, first, 0, second),
            Call::lstat => (libc::AT_FDCWD, first, libc::AT_SYMLINK_NOFOLLOW, second),
            Call::fstat => (first as i32, 0, libc::AT_EMPTY_PATH, second),
            Call::newfstatat => (first as i32, second, fourth as i32, third),
            _ => (first as i32, second, third as i32, fifth),
        };
        let Some(file) = self.find_file(index, (folder, path), flags).filter(|_| address != 0)
        else {
            return Ok(Effect::Poll(ATTEMPT, Reply::Continue));
        };
        // The places of the times, and that of the user and the group in half words.
        let (mut words, inode, places, access, owner): (_, _, &[_], _, _) = if call == Call::statx {
            let words = statx_words(file.as_fd(), fourth as u32)?;
            let inode = [rustix::fs::makedev(words[17] as u32, (words[17] >> 32) as u32), words[4]];
            (words, inode, &[(14, Kind::Modified), (12, Kind::Changed), (10, Kind::Created)], 8, 5)
        } else {
            let words = stat_words(file.as_fd())?;
            let inode = [words[0], words[1]];
            (words, inode, &[(11, Kind::Modified), (13, Kind::Changed)], 9, 7)
        };
        let mode =
            if call == Call::statx { (words[3] >> 32) as u16 as u32 } else { words[3] as u32 };
        let inode = identity::lasting(&file, inode, mode);
        let group = self.group_of_volume(&file);
        let asker = self.emulated_ids(index).filter(|[user, _]| *user != 0);
        let is_report = call != Call::statx && self.disguise_report(&mut words);
        let listed = self.listed_inode(&file);
        // Without a disk, the numbers of a volume's files would not outlast the container.
        let has_disk = self.settings.disk.is_some();
        if has_disk {
            self.renumber(call, inode, &mut words);
        }
        if let Some(listed) = listed {
            words[if call == Call::statx { 4 } else { 1 }] = listed;
        }
        if !self.revise_times(&file, inode, &mut words, places, access)
            && group.is_none()
            && asker.is_none()
            && !is_report
            && listed.is_none()
            && !has_disk
        {
            return Ok(CONTINUE);
        }
        let (process, mut bytes) =
            (self.process(index), Vec::from_iter(words.into_iter().flat_map(u64::to_le_bytes)));
        for (id, map) in bytes.as_chunks_mut().0[owner..].iter_mut().zip(["uid_map", "gid_map"]) {
            *id = process.inner_id(map, u32::from_le_bytes(*id)).to_le_bytes();
        }
        if let Some(ids) = asker.filter(|_| bytes.as_chunks().0[owner] == [0; 4]) {
            bytes.as_chunks_mut().0[owner..owner + 2].copy_from_slice(&ids.map(u32::to_le_bytes));
        }
        group.inspect(|it| bytes.as_chunks_mut().0[owner + 1] = it.to_le_bytes());
        process.write(address, &bytes).map(|()| DONE)
    }

    /// Replaces the device and the inode in the result of such a call.
    fn renumber(&self, call: Call, real: [u64; 2], words: &mut [u64]) {
        let [device, inode] = match self.settings.disk.as_ref().filter(|it| it.has_device(real[0]))
        {
            Some(disk) => disk.store().numbers.translate(real, 0),
            None => self.settings.shared.numbers.translate(real, 1),
        };
        if call == Call::statx {
            let [major, minor] = [major(device), minor(device)].map(u64::from);
            [words[17], words[4]] = [major | minor << 32, inode];
        } else {
            [words[0], words[1]] = [device, inode];
        }
    }

    /// Finds the file that such a call names, unless only the kernel can.
    fn find_file(
        &self,
        index: usize,
        (folder, address): (i32, u64),
        flags: i32,
    ) -> Option<OwnedFd> {
        let (task, process) = (&self.threads[index].task, self.process(index));
        let path = if address == 0 { PathBuf::new() } else { process.read_path(address).ok()? };
        if path.as_os_str().is_empty() {
            return process.descriptor(folder).ok().filter(|_| flags & libc::AT_EMPTY_PATH != 0);
        }
        let path = task.absolute(folder, &path)?;
        let flags =
            if flags & libc::AT_SYMLINK_NOFOLLOW == 0 { OFlags::empty() } else { OFlags::NOFOLLOW };
        let own = [("/proc/self", self.threads[index].pid), ("/proc/thread-self", task.tid)];
        // These links would lead to our own process, and those behind `root` and `cwd` to our own files.
        match own.into_iter().find_map(|(link, id)| Some((path.strip_prefix(link).ok()?, id))) {
            None if flags.is_empty() => {
                task.look_up(&path).or_else(|| self.open_fd_link(index, &path))
            }
            None => task.open_path(&path, flags),
            Some((rest, id)) => {
                let depth = if rest.starts_with("fd") { 2 } else { 1 };
                (1..=depth).contains(&rest.iter().count()).then_some(())?;
                let path = PathBuf::from(format!("/proc/{id}")).join(rest);
                rustix::fs::open(path, flags | OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()
            }
        }
    }

    /// Replaces the times at some places of a structure, of which the first is that of the last modification, and the
    /// time of the last access. Returns whether any has changed.
    fn revise_times(
        &self,
        file: &OwnedFd,
        inode: FileId,
        words: &mut [u64],
        places: &[(usize, Kind)],
        access: usize,
    ) -> bool {
        let (before, modified) = (words.to_vec(), places[0].0);
        let time = |place: usize| {
            Duration::new(
                before[place].min(u32::MAX.into()),
                before[place + 1] as u32 % 1_000_000_000,
            )
        };
        // Most files are older than the run, and need no look-up.
        let has_changed = places.iter().any(|(place, _)| is_recent(time(*place)));
        let inode = has_changed.then(|| self.below_overlay(file)).flatten().unwrap_or(inode);
        for &(place, kind) in places {
            let date =
                self.settings.shared.dates.translate((inode, kind), time(place), self.clock.wall);
            if date != time(place) {
                [words[place], words[place + 1]] = [date.as_secs(), date.subsec_nanos().into()];
            }
        }
        if is_recent(time(access)) {
            words.copy_within(modified..modified + 2, access);
        }
        before != words
    }
}
