//! Runs the commands of `--attach` on the host. A thread of its own starts them, because the run's thread cannot.

use std::collections::BTreeSet;
use std::io;
use std::process::{Command, ExitStatus};
use std::sync::mpsc::{Sender, channel};

use harness_env::Lock;
use harness_scenario::escape;

use crate::cli::output;

/// The default command. The process has its own root directory, in which gdb has to look for libraries.
pub const STACKS: &str = "DEBUGINFOD_URLS= gdb -nx -batch -iex 'set auto-load off' \
    -iex 'set print thread-events off' -iex \"set sysroot /proc/$PID/root\" \
    -ex 'thread apply all backtrace' -p $PID";

type Job = (Command, Sender<io::Result<ExitStatus>>);

pub struct Debugger {
    /// Each machine or pod with its command.
    commands: Vec<(String, String)>,
    /// The indexes of the commands that have run.
    used: Lock<BTreeSet<usize>>,
    jobs: Sender<Job>,
}

impl Debugger {
    #[expect(clippy::disallowed_methods, reason = "the thread works only after the run has ended")]
    pub fn start(commands: Vec<(String, String)>) -> Self {
        let (jobs, queue) = channel::<Job>();
        std::thread::spawn(move || {
            for (mut command, result) in queue {
                let _ = result.send(command.status());
            }
        });
        Debugger { commands, used: Lock::default(), jobs }
    }

    /// Runs a command for one process, and waits for it.
    pub fn run(&self, index: usize, pid: i32, name: &str) -> Result<(), String> {
        let (place, text) = &self.commands[index];
        self.used.lock().insert(index);
        let title = escape::terminal(&format!("{name} on {place}, PID {pid}"));
        output::print_result(&format!("── {title}\n"));
        let (mut command, (sender, result)) = (Command::new("/bin/sh"), channel());
        command.args(["-c", text]).env("PID", pid.to_string());
        let _ = self.jobs.send((command, sender));
        let why = match result.recv().expect("the thread lives as long as its queue") {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) if status.code() == Some(127) && text == STACKS => {
                "gdb is not installed; install it, or pass MACHINE=COMMAND".to_owned()
            }
            Ok(status) => format!("the command for {name} ended with {status}"),
            Err(error) => format!("cannot start /bin/sh: {error}"),
        };
        Err(format!("--attach {place}: {why}"))
    }

    /// Returns an error for each command that found no process.
    pub fn unused(&self) -> Vec<String> {
        let used = self.used.lock();
        let unused = self.commands.iter().enumerate().filter(|(index, _)| !used.contains(index));
        unused
            .map(|(_, (it, _))| format!("--attach {it}: no process runs there at that time"))
            .collect()
    }
}
