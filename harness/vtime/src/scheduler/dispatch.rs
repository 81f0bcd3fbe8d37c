//! Executes a system call in virtual time.

use std::time::Duration;

use rustix::io::Errno;

use super::Scheduler;
use super::thread::{Parked, State, Wait};
use crate::calls::Call;
use crate::error::{Context, Error, Requirement};
use crate::kernel::{Notification, Reply};

/// The units of the fraction in a `timespec` and in a `timeval`.
pub(super) const NANOS: u64 = 1;
pub(super) const MICROS: u64 = 1000;
/// Longer waits have no deadline.
const FOREVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
/// A thread that yields more often at one moment waits for a thread that sleeps, so it sleeps too.
const YIELDS_MAX: u32 = 20;
const YIELD_SLEEP: Duration = Duration::from_millis(1);
/// The most bytes that one `getrandom` returns.
const RANDOM_MAX: u64 = 1 << 20;

/// The effect of a call on its thread.
pub(super) enum Effect {
    Reply(Reply),
    /// The thread waits, at most until the deadline.
    Park(Wait, Option<Duration>),
    /// The call would wait in real time.
    Refuse(String),
}

pub(super) const CONTINUE: Effect = Effect::Reply(Reply::Continue);

impl Scheduler {
    /// Executes the call of a thread.
    pub(super) fn dispatch(&mut self, index: usize) -> Result<(), Error> {
        let State::Calling(call) = self.threads[index].state else { return Ok(()) };
        let effect = match Call::from_number(call.number) {
            Some(Call::arch_prctl) => self.begin_program(index).map(|()| Ok(CONTINUE))?,
            Some(name) => self.execute(index, name, call.arguments),
            None => Ok(CONTINUE),
        };
        match effect {
            Err(error) => self.release(index, Reply::Fail(error)),
            Ok(Effect::Reply(reply)) => self.release(index, reply),
            Ok(Effect::Park(wait, deadline)) => self.park(index, call, wait, deadline),
            Ok(Effect::Refuse(call)) => {
                return Err(Error::RealTime { program: self.process(index).name(), call });
            }
        }
        Ok(())
    }

    /// Executes a call that reads a clock. Returns `None` for other calls.
    pub(super) fn read_clock(&mut self, index: usize, call: Notification) -> Option<Reply> {
        let (process, wall) = (self.process(index), self.clock.wall);
        let [first, second, ..] = call.arguments;
        let result = match Call::from_number(call.number) {
            Some(Call::clock_gettime) => match self.clock.read(first as i32) {
                Some(time) => {
                    let words = [time.as_secs(), time.subsec_nanos().into()];
                    process.write_words(second, words).map(|()| Reply::Return(0))
                }
                None => return Some(Reply::Continue),
            },
            Some(Call::gettimeofday) => process
                .write_words(first, [wall.as_secs(), wall.subsec_micros().into()])
                .and_then(|()| process.write_words(second, [0]))
                .map(|()| Reply::Return(0)),
            Some(Call::time) => process
                .write_words(first, [wall.as_secs()])
                .map(|()| Reply::Return(wall.as_secs() as i64)),
            _ => {
                self.watch.reads = 0;
                return None;
            }
        };
        self.watch.reads += 1;
        Some(result.unwrap_or_else(Reply::Fail))
    }

    /// Returns the end of a time limit that begins now.
    pub(super) fn after(&self, limit: Option<Duration>) -> Option<Duration> {
        limit.filter(|limit| *limit < FOREVER).map(|limit| self.clock.elapsed + limit)
    }

    /// Returns the moment at which a clock shows `time`.
    pub(super) fn at(&self, clock: i32, time: Option<Duration>) -> Option<Duration> {
        self.after(Some(time?.saturating_sub(self.clock.read(clock)?)))
    }

    fn execute(&mut self, index: usize, call: Call, arguments: [u64; 6]) -> Result<Effect, Errno> {
        let [first, second, third, ..] = arguments;
        let process = self.process(index);
        Ok(match call {
            Call::futex => self.futex(index, arguments)?,
            Call::nanosleep => {
                Effect::Park(Wait::Sleep, self.after(process.read_time(first, NANOS)?))
            }
            Call::clock_nanosleep if self.clock.read(first as i32).is_none() => {
                Effect::Refuse("clock_nanosleep with a clock of CPU time".to_owned())
            }
            Call::clock_nanosleep => {
                let time = process.read_time(third, NANOS)?;
                let is_absolute = second as i32 & libc::TIMER_ABSTIME != 0;
                let end = if is_absolute { self.at(first as i32, time) } else { self.after(time) };
                Effect::Park(Wait::Sleep, end)
            }
            Call::sched_yield => self.yield_turn(index),
            Call::epoll_wait | Call::epoll_pwait | Call::epoll_pwait2 => {
                self.epoll(index, call, arguments)?
            }
            Call::poll | Call::ppoll => self.poll(index, call, arguments)?,
            Call::select | Call::pselect6 => self.select(index, call, arguments)?,
            Call::getrandom => {
                let length = second.min(RANDOM_MAX);
                self.write_random(index, first, length as usize)?;
                Effect::Reply(Reply::Return(length as i64))
            }
            // One core: runtimes then start the same threads on every machine, and none of them spins.
            Call::sched_getaffinity if second >= 8 => {
                process.write_words(third, [1])?;
                Effect::Reply(Reply::Return(8))
            }
            Call::clone | Call::clone3 | Call::fork | Call::vfork => {
                let flags = match call {
                    Call::clone => first,
                    Call::clone3 => process.read_words::<1>(first)?[0],
                    _ => 0,
                };
                let thread = &mut self.threads[index];
                if flags & libc::CLONE_THREAD as u64 == 0 {
                    thread.children = thread.task.children().ok();
                    thread.may_block = true;
                }
                self.creators.push(thread.task.tid);
                CONTINUE
            }
            Call::setsid | Call::setpgid if self.settings.keeps_group => {
                Effect::Reply(Reply::Return(0))
            }
            Call::exit_group => {
                (self.threads[index].may_block, self.is_disturbed) = (true, true);
                CONTINUE
            }
            Call::kill
            | Call::tkill
            | Call::tgkill
            | Call::rt_sigqueueinfo
            | Call::rt_tgsigqueueinfo
            | Call::pidfd_send_signal => {
                self.is_disturbed = true;
                CONTINUE
            }
            Call::io_uring_setup
            | Call::futex_waitv
            | Call::futex_wait
            | Call::signalfd
            | Call::signalfd4 => return Err(Errno::NOSYS),
            _ if self.starts_real_timer(index, call, arguments)? => Effect::Refuse(match call {
                Call::setsockopt => "setsockopt with SO_RCVTIMEO or SO_SNDTIMEO".to_owned(),
                _ => format!("{call:?}"),
            }),
            _ => CONTINUE,
        })
    }

    /// Returns whether a call sets a timer or a time limit of the kernel.
    fn starts_real_timer(
        &self,
        index: usize,
        call: Call,
        arguments: [u64; 6],
    ) -> Result<bool, Errno> {
        // An interval comes before the first expiry.
        const INTERVAL_SIZE: u64 = 16;
        let (address, offset) = match call {
            Call::alarm => return Ok(arguments[0] as u32 != 0),
            Call::setitimer if arguments[0] as i32 == libc::ITIMER_REAL => {
                (arguments[1], INTERVAL_SIZE)
            }
            Call::timer_settime | Call::timerfd_settime => (arguments[2], INTERVAL_SIZE),
            Call::rt_sigtimedwait => (arguments[2], 0),
            Call::semtimedop | Call::setsockopt => (arguments[3], 0),
            Call::mq_timedsend | Call::mq_timedreceive | Call::recvmmsg => (arguments[4], 0),
            Call::io_getevents | Call::io_pgetevents => (arguments[4], 0),
            _ => return Ok(false),
        };
        let time = || self.process(index).read_words(address.wrapping_add(offset));
        Ok(address != 0 && time()? != [0, 0])
    }

    /// Gives a new program its clock. Go and the C libraries set up their first thread before they read one.
    fn begin_program(&mut self, index: usize) -> Result<(), Error> {
        let (pid, words) = (self.threads[index].pid, self.words());
        if self.threads[index].task.tid != pid {
            return Ok(());
        }
        // `exec` has ended the other threads.
        self.is_disturbed = true;
        let process = self.processes.get_mut(&pid).expect("a thread has a process");
        let result = process.attach(&self.settings.patch, &words);
        // The seed of Go's maps and of its `select`.
        if let Some(address) = process.auxiliary(libc::AT_RANDOM) {
            let _ = self.write_random(index, address, 16);
        }
        let has_ended = || self.threads[index].task.status().is_none();
        result
            .or_else(|error| if has_ended() { Ok(()) } else { Err(error) })
            .needs(Requirement::MEMORY)
    }

    fn write_random(&mut self, index: usize, address: u64, length: usize) -> Result<(), Errno> {
        let mut bytes = vec![0; length];
        self.random.fill(&mut bytes);
        self.process(index).write(address, &bytes)
    }

    fn yield_turn(&mut self, index: usize) -> Effect {
        let (moment, count) = &mut self.threads[index].yields;
        *count = if *moment == self.clock.elapsed { *count + 1 } else { 1 };
        *moment = self.clock.elapsed;
        match *count > YIELDS_MAX {
            true => Effect::Park(Wait::Sleep, self.after(Some(YIELD_SLEEP))),
            false => Effect::Park(Wait::Yield, None),
        }
    }

    pub(super) fn park(
        &mut self,
        index: usize,
        call: Notification,
        wait: Wait,
        deadline: Option<Duration>,
    ) {
        let turn = self.next_turn();
        let thread = &mut self.threads[index];
        // A call that is restarted after a signal must not wait its whole time again.
        let before = thread.interrupted.take().and_then(|(before, deadline)| {
            deadline.filter(|_| (before.number, before.arguments) == (call.number, call.arguments))
        });
        let deadline = deadline.map(|deadline| before.map_or(deadline, |it| it.min(deadline)));
        thread.state = State::Parked(Parked { call, wait, deadline, turn });
    }
}
