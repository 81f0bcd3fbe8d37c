//! Makes a stopped thread execute system calls.
//!
//! A stop costs far more than a call, so a small loop in the thread's memory works through a whole [`Batch`]. Its last
//! call is `pause`, before which the seccomp filter stops the thread for us. No signal is involved, because a trap
//! would change the program's handlers.

use std::fs::File;
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;

use syscalls::x86_64::Sysno;

use super::error::{Cause, Deadline, PATIENCE, Result, SnapshotError, refuse};
use crate::calls::Call;
use crate::kernel::{Listener, Received, Reply, Stop, Tracee};

/// The temporary memory of a process has the loop, then the calls, and from the middle on their data.
pub(super) const SCRATCH_SIZE: u64 = 2 << 20;
const CALLS_OFFSET: usize = 64;
const DATA_OFFSET: u64 = SCRATCH_SIZE / 2;
/// A call is its number, six arguments and its result.
type Words = [u64; 8];
const LOOP: &[&[u8]] = &[
    &[0x48, 0x8d, 0x1d, 0x39, 0, 0, 0], // lea rbx, [the first call]
    &[0x48, 0x8b, 0x03],                // mov rax, [rbx]
    &[0x48, 0x8b, 0x7b, 0x08],          // mov rdi, [rbx + 8]
    &[0x48, 0x8b, 0x73, 0x10],          // mov rsi, [rbx + 16]
    &[0x48, 0x8b, 0x53, 0x18],          // mov rdx, [rbx + 24]
    &[0x4c, 0x8b, 0x53, 0x20],          // mov r10, [rbx + 32]
    &[0x4c, 0x8b, 0x43, 0x28],          // mov r8, [rbx + 40]
    &[0x4c, 0x8b, 0x4b, 0x30],          // mov r9, [rbx + 48]
    &[0x0f, 0x05],                      // syscall
    &[0x48, 0x89, 0x43, 0x38],          // mov [rbx + 56], rax
    &[0x48, 0x83, 0xc3, 0x40],          // add rbx, 64
    &[0xeb, 0xd9],                      // jmp to the first mov
];
/// The filter sends us this call, which Linux lacks. A thread can get descriptors only while it waits for a reply.
const RECEIVE: u64 = Call::point as u64;
/// The number that a process without descriptors gets for its next one.
pub(super) const FIRST_DESCRIPTOR: u64 = 0;

/// A stopped thread whose process has the temporary memory.
#[derive(Clone, Copy)]
pub(super) struct Remote<'a> {
    pub tracee: Tracee,
    pub scratch: u64,
    pub listener: &'a Listener,
}

/// Calls that a thread is about to make.
pub(super) struct Batch<'a> {
    remote: Remote<'a>,
    calls: Vec<Words>,
    /// The indexes of those that may fail.
    attempts: Vec<usize>,
    data: Vec<u8>,
    gifts: Vec<Gift<'a>>,
}

/// A descriptor for the thread's process.
pub(super) struct Gift<'a> {
    pub file: BorrowedFd<'a>,
    pub number: i32,
    pub is_closed_by_exec: bool,
}

/// What a [`Batch`] has done.
pub(super) struct Results {
    calls: Vec<Words>,
    memory: File,
    /// The new threads and processes. They are stopped.
    pub created: Vec<Tracee>,
}

impl<'a> Remote<'a> {
    pub fn batch(self) -> Batch<'a> {
        let (calls, attempts, data, gifts) = Default::default();
        Batch { remote: self, calls, attempts, data, gifts }
    }

    /// Returns another thread with the same memory, or with a copy of it.
    pub fn beside(self, tracee: Tracee) -> Self {
        Remote { tracee, ..self }
    }

    pub fn memory(self) -> io::Result<File> {
        File::options().read(true).write(true).open(format!("/proc/{}/mem", self.tracee.0))
    }
}

impl<'a> Batch<'a> {
    /// Adds a call that has to succeed. Returns its index.
    pub fn call(&mut self, call: Sysno, arguments: &[u64]) -> usize {
        // A call that a killed thread has not reached counts as failed.
        let mut words = [call.id() as u64, 0, 0, 0, 0, 0, 0, -libc::ESRCH as u64];
        words[1..=arguments.len()].copy_from_slice(arguments);
        self.calls.push(words);
        self.calls.len() - 1
    }

    /// Adds a call that may fail.
    pub fn attempt(&mut self, call: Sysno, arguments: &[u64]) {
        let index = self.call(call, arguments);
        self.attempts.push(index);
    }

    /// Returns the address at which the thread will find these bytes.
    pub fn put(&mut self, bytes: &[u8]) -> u64 {
        let address = self.remote.scratch + DATA_OFFSET + self.data.len() as u64;
        self.data.extend(bytes);
        self.data.resize(self.data.len().next_multiple_of(size_of::<u64>()), 0);
        address
    }

    pub fn put_words(&mut self, words: &[u64]) -> u64 {
        self.put(&Vec::from_iter(words.iter().flat_map(|word| word.to_le_bytes())))
    }

    pub fn put_path(&mut self, path: impl AsRef<Path>) -> u64 {
        self.put(&[path.as_ref().as_os_str().as_bytes(), &[0]].concat())
    }

    /// Opens a file as [`FIRST_DESCRIPTOR`], makes a call, and closes the file. Returns the index of that call.
    pub fn with_file(&mut self, path: &Path, flags: i32, call: Sysno, arguments: &[u64]) -> usize {
        let path = self.put_path(path);
        self.call(Sysno::open, &[path, flags as u64]);
        let index = self.call(call, arguments);
        self.call(Sysno::close, &[FIRST_DESCRIPTOR]);
        index
    }

    /// Adds a `clone3`. The new thread or process gets `number` in its namespace, if that is given.
    pub fn create(&mut self, flags: impl Into<i64>, number: Option<i32>) -> usize {
        let flags = flags.into();
        let signal =
            if flags & i64::from(libc::CLONE_THREAD) == 0 { libc::SIGCHLD as u64 } else { 0 };
        let [numbers, count] = number.map_or([0, 0], |it| [self.put(&it.to_le_bytes()), 1]);
        // A `struct clone_args`, up to `set_tid_size`.
        let arguments = [flags as u64, 0, 0, 0, signal, 0, 0, 0, numbers, count];
        let address = self.put_words(&arguments);
        self.call(Sysno::clone3, &[address, size_of_val(&arguments) as u64])
    }

    /// Gives the process descriptors, after the calls so far. A batch can do that once.
    pub fn give(&mut self, gifts: Vec<Gift<'a>>) {
        assert!(self.gifts.is_empty(), "the thread would get all of them the first time");
        self.gifts = gifts;
        self.calls.push([RECEIVE, 0, 0, 0, 0, 0, 0, 0]);
    }

    /// Executes the calls. The thread is stopped again afterwards, with other registers.
    pub fn run(mut self) -> Result<Results> {
        self.call(Sysno::pause, &[]);
        let memory = self.start()?;
        let created = self.follow()?;
        let mut bytes = vec![[[0; 8]; 8]; self.calls.len() - 1];
        let address = self.remote.scratch + CALLS_OFFSET as u64;
        memory.read_exact_at(bytes.as_flattened_mut().as_flattened_mut(), address)?;
        let calls = Vec::from_iter(bytes.into_iter().map(|call| call.map(u64::from_le_bytes)));
        for (index, [number, .., result]) in calls.iter().enumerate() {
            if let Some(call) = Sysno::new(*number as usize)
                && !self.attempts.contains(&index)
            {
                check(call, *result as i64)?;
            }
        }
        Ok(Results { calls, memory, created })
    }

    /// Executes the calls, and then ends the thread. Returns the threads and processes that it has created.
    pub fn run_and_exit(mut self) -> Result<Vec<Tracee>> {
        // The filter does not stop a thread that exits with this status.
        self.call(Sysno::exit, &[1]);
        self.start()?;
        self.follow()
    }

    /// Waits until the thread has reached its last call or has ended. Returns what it has created.
    fn follow(&self) -> Result<Vec<Tracee>> {
        let mut created = Vec::new();
        loop {
            let deadline = Deadline::of_step();
            match self.next_stop(deadline)? {
                Stop::Filtered(call) if call.number == Call::pause as i32 => return Ok(created),
                Stop::Ended(_) => return Ok(created),
                Stop::Created { tid, .. } => {
                    deadline.stop_of(Tracee(tid))?;
                    created.push(Tracee(tid));
                }
                _ => {}
            }
            self.remote.tracee.resume(0, false);
        }
    }

    fn start(&self) -> Result<File> {
        let Remote { tracee, scratch, .. } = self.remote;
        let mut code = LOOP.concat();
        code.resize(CALLS_OFFSET, 0);
        code.extend(self.calls.as_flattened().iter().flat_map(|word| word.to_le_bytes()));
        if code.len().max(self.data.len()) as u64 > DATA_OFFSET {
            return refuse("has too many mappings or descriptors");
        }
        let memory = self.remote.memory()?;
        memory.write_all_at(&code, scratch)?;
        memory.write_all_at(&self.data, scratch + DATA_OFFSET)?;
        let mut registers = tracee.registers();
        registers.jump_to(scratch);
        tracee.set_registers(registers);
        tracee.resume(0, false);
        Ok(memory)
    }

    /// Waits for the thread to stop, and lets the kernel execute the calls that the filter sends us meanwhile.
    fn next_stop(&self, deadline: Deadline) -> Result<Stop> {
        let Remote { tracee, listener, .. } = self.remote;
        loop {
            deadline.check()?;
            match listener.receive(PATIENCE) {
                Received::Call(call) if call.number as u64 == RECEIVE => {
                    for Gift { file, number, is_closed_by_exec } in &self.gifts {
                        listener.add_descriptor(
                            call.id,
                            *file,
                            Some(*number),
                            *is_closed_by_exec,
                        )?;
                    }
                    listener.reply(call.id, Reply::Return(0));
                }
                Received::Call(call) => listener.reply(call.id, Reply::Continue),
                _ => {
                    if let Some(stop) = tracee.poll() {
                        return Ok(stop);
                    }
                }
            }
        }
    }
}

impl Results {
    /// Returns the result of a call.
    pub fn of(&self, index: usize) -> u64 {
        self.calls[index][7]
    }

    /// Returns what a call has written to an address from [`Batch::put`].
    pub fn bytes(&self, address: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.memory.read_exact_at(&mut bytes, address).map(|()| bytes)
    }

    pub fn words<const N: usize>(&self, address: u64) -> io::Result<[u64; N]> {
        let mut words = [[0; 8]; N];
        self.memory.read_exact_at(words.as_flattened_mut(), address)?;
        Ok(words.map(u64::from_le_bytes))
    }
}

/// Executes one call without the temporary memory. `site` is the address of a `syscall` instruction.
pub(super) fn call_at(tracee: Tracee, site: u64, call: Sysno, words: [u64; 6]) -> Result<u64> {
    let mut registers = tracee.registers();
    registers.jump_to(site);
    registers.prepare_call(call.id() as u64, words);
    tracee.set_registers(registers);
    let mut has_entered = false;
    let deadline = Deadline::of_step();
    loop {
        tracee.resume(0, true);
        match deadline.stop_of(tracee)? {
            Stop::Enters(_) => has_entered = true,
            Stop::Returns(result) if has_entered => return check(call, result),
            _ => {}
        }
    }
}

fn check(call: Sysno, result: i64) -> Result<u64> {
    if !(-4095..0).contains(&result) {
        return Ok(result as u64);
    }
    let error = io::Error::from_raw_os_error(-result as i32);
    Err(SnapshotError::new(Cause::Call(call, error)))
}
