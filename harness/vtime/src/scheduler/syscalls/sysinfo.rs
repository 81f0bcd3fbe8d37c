//! What a program learns about its machine and its own use of it. The values are made up, and follow the virtual clock.

use std::time::Duration;

use rustix::io::Errno;

use super::{CONTINUE, DONE, Effect, MICROS, NANOS};
use crate::calls::Call;
use crate::clock::{IDLENESS, UPTIME, is_cpu};
use crate::kernel::Reply;
use crate::scheduler::Scheduler;
use crate::scheduler::spins::ATTEMPT;

/// The memory of the machine, its free part, and that of each process, in bytes.
pub(super) const MEMORY: u64 = 16 << 30;
pub(super) const FREE_MEMORY: u64 = 12 << 30;
pub(super) const RESIDENT: u64 = 64 << 20;
/// The size of each file system, and its free part, in bytes.
const DISK: u64 = 100 << 30;
const FREE_DISK: u64 = 80 << 30;
const INODES: u64 = 1 << 22;
/// The unit of `times` and of the files in /proc (`USER_HZ`).
const CLOCK_TICK: Duration = Duration::from_millis(10);
/// A process has used this much CPU time at its start, and then uses one part in a hundred of its age.
const FIRST_CPU_TIME: Duration = Duration::from_millis(10);
/// The frequency of `rdtsc` in GHz, and the cycles that one reading takes.
pub(super) const GIGAHERTZ: u64 = 2;
const CYCLES: u64 = 25;
const RDTSC: &[u8] = &[0x0f, 0x31];
const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];

pub(super) fn ticks(time: Duration) -> u64 {
    (time.as_nanos() / CLOCK_TICK.as_nanos()) as u64
}

/// Returns the CPU time of a process or a machine of this age.
pub(super) fn cpu_time(age: Duration) -> Duration {
    FIRST_CPU_TIME + age / IDLENESS
}

impl Scheduler {
    /// Executes a call that reads a clock. Returns `None` for other calls.
    pub(super) fn read_clock(
        &self,
        index: usize,
        call: Call,
        [first, second, ..]: [u64; 6],
    ) -> Option<Reply> {
        let (process, wall) = (self.process(index), self.clock.wall);
        let result = match call {
            Call::clock_gettime => {
                let id = first as i32;
                match self.clock.read(id).or(is_cpu(id).then(|| self.cpu_time(index))) {
                    Some(_) if second == 0 => Err(Errno::FAULT),
                    Some(time) => process.write_time(second, time, NANOS).map(|()| 0),
                    None => return Some(Reply::Continue),
                }
            }
            Call::gettimeofday => process
                .write_time(first, wall, MICROS)
                .and_then(|()| process.write_words(second, [0]))
                .map(|()| 0),
            Call::time => process.write_words(first, [wall.as_secs()]).map(|()| wall.as_secs()),
            Call::times => process
                .write_words(first, [ticks(self.cpu_time(index)), 0, 0, 0])
                .map(|()| ticks(self.uptime())),
            _ => return None,
        };
        Some(result.map_or_else(Reply::Fail, |value| Reply::Return(value as i64)))
    }

    /// Executes a call that describes the machine or the use of it.
    pub(super) fn describe_machine(
        &self,
        index: usize,
        call: Call,
        [first, second, third, ..]: [u64; 6],
    ) -> Result<Effect, Errno> {
        let process = self.process(index);
        let given = |address: u64| if address == 0 { Err(Errno::FAULT) } else { Ok(address) };
        match call {
            Call::getrusage if !(-1..=1).contains(&(first as i32)) => return Err(Errno::INVAL),
            Call::getrusage => {
                let time = if first as i32 == libc::RUSAGE_CHILDREN {
                    Duration::ZERO
                } else {
                    self.cpu_time(index)
                };
                process.write_words(given(second)?, usage(time))?;
                return Ok(Effect::Poll(ATTEMPT, Reply::Return(0)));
            }
            Call::sysinfo => {
                // The uptime, three loads, four kinds of memory, swap, processes, high memory, and the unit.
                let words = [
                    self.uptime().as_secs(),
                    0,
                    0,
                    0,
                    MEMORY,
                    FREE_MEMORY,
                    0,
                    0,
                    0,
                    0,
                    100,
                    0,
                    0,
                    1,
                ];
                process.write_words(given(first)?, words)?;
            }
            Call::adjtimex | Call::clock_adjtime => {
                let address = if call == Call::adjtimex { first } else { second };
                if process.read_u32(address)? != 0 {
                    return Ok(CONTINUE);
                }
                // A `struct timex` of a synchronised clock: its errors, its time and its tick.
                let (mut words, wall) = ([0; 26], self.clock.wall);
                words[3..12].copy_from_slice(&[
                    1000,
                    1,
                    0,
                    2,
                    1,
                    500 << 16,
                    wall.as_secs(),
                    wall.subsec_micros().into(),
                    10_000,
                ]);
                process.write_words(address, words)?;
            }
            Call::getcpu => [first, second]
                .into_iter()
                .filter(|it| *it != 0)
                .try_for_each(|it| process.write(it, &[0; 4]))?,
            // One core: runtimes then start the same threads on every machine, and none of them spins.
            Call::sched_getaffinity if second as u32 >= 8 && second.is_multiple_of(8) => {
                process.write(third, &1_u64.to_le_bytes())?;
                return Ok(Effect::Reply(Reply::Return(8)));
            }
            Call::sched_setaffinity if second > 0 && process.read_u32(third)? & 1 == 1 => {}
            _ => return Err(Errno::INVAL),
        }
        Ok(DONE)
    }

    /// Replaces the usage of a child, which a wait has written to an address.
    pub(in crate::scheduler) fn revise_usage(&self, index: usize, address: u64, result: i64) {
        if result >= 0 {
            let _ = self.process(index).write_words(address, usage(FIRST_CPU_TIME));
        }
    }

    /// Replaces the space and the identity of a file system, which `statfs` has written to an address.
    pub(in crate::scheduler) fn revise_space(
        &self,
        index: usize,
        call: Call,
        [file, address, ..]: [u64; 6],
    ) {
        let process = self.process(index);
        let Ok(mut words) = process.read_words::<8>(address) else { return };
        // The type and the size of a block come first, and the identity last. /proc has no blocks.
        if let [_, block @ (1..), (1..), ..] = words {
            words[2..7].copy_from_slice(&[
                DISK / block,
                FREE_DISK / block,
                FREE_DISK / block,
                INODES,
                INODES / 2,
            ]);
        }
        if self.is_on_disk(index, call, file) {
            words[0] = libc::EXT4_SUPER_MAGIC as u64;
        }
        words[7] = 0;
        let _ = process.write_words(address, words);
    }

    /// Executes `rdtsc` for a thread that has got `SIGSEGV`. Returns whether that was the cause.
    pub(in crate::scheduler) fn read_counter(&mut self, index: usize) -> bool {
        let (tracee, mut code) = (self.threads[index].tracee(), [0; 3]);
        let mut registers = tracee.registers();
        let _ = self.process(index).read(registers.rip, &mut code);
        let Some(instruction) = [RDTSC, RDTSCP].into_iter().find(|it| code.starts_with(it)) else {
            return false;
        };
        self.cycles = (self.cycles + CYCLES).max(self.uptime().as_nanos() as u64 * GIGAHERTZ);
        (registers.rax, registers.rdx) = (self.cycles & u64::from(u32::MAX), self.cycles >> 32);
        registers.rcx = if instruction == RDTSCP { 0 } else { registers.rcx };
        registers.rip += instruction.len() as u64;
        tracee.set_registers(registers);
        self.threads[index].slice = None;
        match self.strain(index, ATTEMPT, Reply::Continue) {
            Some((wait, deadline)) => self.hold(index, wait, deadline),
            None => self.resume(index, 0),
        }
        true
    }

    pub(super) fn uptime(&self) -> Duration {
        UPTIME + self.clock.elapsed
    }

    pub(super) fn cpu_time(&self, index: usize) -> Duration {
        cpu_time(self.clock.elapsed.saturating_sub(self.process(index).began))
    }
}

/// Returns a `struct rusage`.
fn usage(time: Duration) -> [u64; 18] {
    let mut words = [0; 18];
    words[..5].copy_from_slice(&[
        time.as_secs(),
        time.subsec_micros().into(),
        0,
        0,
        RESIDENT >> 10,
    ]);
    words
}
