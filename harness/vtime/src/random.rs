//! Gives each process a random stream of its own, so that what one draws does not shift another.
//!
//! A stream begins at `exec`, from the seed, the program's name and the number of earlier programs with that name.
//! A launcher script therefore has no influence on the program that it starts. A forked process gets a stream from its
//! parent's key and the number of earlier forks.

use std::collections::BTreeMap;

use harness_env::rng::{derive, derive_n};

/// The source of the streams of a program and its subprocesses.
pub(crate) struct Streams {
    seed: u64,
    /// How often each name was executed.
    executions: BTreeMap<String, u64>,
}

impl Streams {
    pub fn new(seed: u64) -> Self {
        Streams { seed, executions: BTreeMap::new() }
    }

    /// Returns the stream of a program that begins at the scheduler's turn `turn`. `command` is its `argv[0]`, which
    /// for a script is the interpreter.
    pub fn execute(&mut self, command: &str, turn: u64) -> Stream {
        let name = program_name(command);
        let count = self.executions.entry(name.to_owned()).or_default();
        *count += 1;
        Stream::new(derive_n(derive(self.seed, name), *count), turn)
    }
}

/// Drops the directory and the version, because a launcher for `python3` may execute `/opt/bin/python3.12`.
fn program_name(command: &str) -> &str {
    let file = command.rsplit('/').next().unwrap_or_default();
    file.trim_end_matches(|letter: char| letter.is_ascii_digit() || ".-".contains(letter))
}

/// The randomness of one process.
pub(crate) struct Stream {
    pub bytes: fastrand::Rng,
    key: u64,
    forks: u64,
    /// The scheduler's turn at which it began.
    first_turn: u64,
}

impl Stream {
    pub fn new(key: u64, first_turn: u64) -> Self {
        Stream { bytes: fastrand::Rng::with_seed(key), key, forks: 0, first_turn }
    }

    /// Returns the stream of a child process.
    pub fn fork(&mut self, turn: u64) -> Stream {
        self.forks += 1;
        Stream::new(derive_n(derive(self.key, "fork"), self.forks), turn)
    }

    /// Returns a thread's place in a shuffled queue. The turns before this stream, such as a launcher's, do not count.
    pub fn shuffle(&self, turn: u64) -> u64 {
        derive_n(self.key, turn.wrapping_sub(self.first_turn))
    }
}
