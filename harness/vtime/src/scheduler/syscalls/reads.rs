//! Finds the [inputs](crate::inputs) in the calls that name a file.

use crate::calls::Call;
use crate::scheduler::Scheduler;
use crate::{executions, inputs};

impl Scheduler {
    /// Records the file that a call is about to read or to describe.
    pub(super) fn note_input(&self, index: usize, call: Call, arguments: [u64; 6]) {
        if !inputs::is_recording(&self.settings.shared) {
            return;
        }
        let [first, second, third, ..] = arguments;
        let (directory, address, flags) = match call {
            Call::open => (libc::AT_FDCWD, first, second as i32),
            Call::openat => (first as i32, second, third as i32),
            // Python only compares the time of a source file with that in its compiled form.
            Call::stat | Call::lstat => (libc::AT_FDCWD, first, libc::O_PATH),
            Call::newfstatat | Call::statx => (first as i32, second, libc::O_PATH),
            _ => return,
        };
        let given = self.process(index).read_path(address).unwrap_or_default();
        if flags & libc::O_ACCMODE != libc::O_WRONLY
            && !given.as_os_str().is_empty()
            && let Some(path) = self.threads[index].task.absolute(directory, &given)
        {
            inputs::note(&self.settings.shared, &path, flags & libc::O_PATH == 0);
        }
    }

    /// Records the binary or the script that a thread has just begun, and the interpreter of a script.
    pub(in crate::scheduler) fn note_executable(&self, index: usize) {
        if !inputs::is_recording(&self.settings.shared) {
            return;
        }
        let task = &self.threads[index].task;
        let binary = std::fs::read_link(format!("/proc/{}/exe", task.tid)).ok();
        for path in executions::executed_path(self.process(index), task).into_iter().chain(binary) {
            inputs::note(&self.settings.shared, &path, true);
        }
    }
}
