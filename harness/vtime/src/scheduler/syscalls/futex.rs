//! `futex(2)`, on which locks, condition variables and the sleeps of runtimes are built.

use rustix::io::Errno;

use super::{CONTINUE, Effect, NANOS};
use crate::kernel::Reply;
use crate::scheduler::Scheduler;
use crate::scheduler::thread::{Futex, Parked, State, Wait};

const ANY: u32 = u32::MAX;

impl Scheduler {
    pub(super) fn futex(&mut self, index: usize, arguments: [u64; 6]) -> Result<Effect, Errno> {
        let [address, operation, value, limit, target, third] = arguments;
        let (operation, value, third) = (operation as i32, value as u32, third as u32);
        let is_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
        // `FUTEX_CMD_MASK` would also strip newer flags, such as `FUTEX_ROBUST_UNLOCK`. Older kernels refuse those.
        let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
        if command >= libc::FUTEX_PRIVATE_FLAG {
            return Err(Errno::NOSYS);
        }
        let has_mask = matches!(command, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET);
        let mask = if has_mask { third } else { ANY };
        if !address.is_multiple_of(4) || mask == 0 {
            return Err(Errno::INVAL);
        }
        let process = self.process(index);
        let expect = |value| match process.read_u32(address)? == value {
            true => Ok(()),
            false => Err(Errno::AGAIN),
        };
        let count = match command {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                let time = process.read_time(limit, NANOS)?;
                expect(value)?;
                let deadline = match (has_mask, operation & libc::FUTEX_CLOCK_REALTIME) {
                    (false, _) => self.clock.after(time),
                    (true, 0) => self.clock.at(libc::CLOCK_MONOTONIC, time),
                    (true, _) => self.clock.at(libc::CLOCK_REALTIME, time),
                };
                let futex = Futex { address, mask, shared: is_shared.then_some(value) };
                return Ok(Effect::Park(Wait::Futex(futex), deadline));
            }
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => self.wake(index, address, mask, value),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                if (value as i32) < 0 || (limit as i32) < 0 {
                    return Err(Errno::INVAL);
                } else if command == libc::FUTEX_CMP_REQUEUE {
                    expect(third)?;
                }
                match is_shared {
                    // This has the same effect as moving them: each has to expect a wake-up without cause.
                    true => self.wake(index, address, ANY, value.saturating_add(limit as u32)),
                    false => self.requeue(index, [address, target], [value, limit as u32]),
                }
            }
            // The kernel changes the value, and all threads here look at it again.
            libc::FUTEX_WAKE_OP => {
                self.wake(index, address, ANY, value);
                self.wake(index, target, ANY, u32::MAX);
                return Ok(CONTINUE);
            }
            // Locks with priority inheritance work in the kernel alone.
            libc::FUTEX_UNLOCK_PI | libc::FUTEX_TRYLOCK_PI => return Ok(CONTINUE),
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 if limit == 0 => return Ok(CONTINUE),
            _ => return Ok(Effect::Refuse(format!("futex operation {command}"))),
        };
        if is_shared {
            // Another process has the futex at another address.
            let pid = self.threads[index].pid;
            self.wake_where(u32::MAX, |_, of, futex| of != pid && futex.shared.is_some());
        }
        Ok(Effect::Reply(Reply::Return(count as i64)))
    }

    /// Wakes the threads whose shared futex the kernel has changed. It does so when a thread ends.
    pub(in crate::scheduler) fn wake_changed_futexes(&mut self) {
        self.wake_where(u32::MAX, |this, pid, futex| {
            futex.shared.is_some_and(|it| this.processes[&pid].read_u32(futex.address) != Ok(it))
        });
    }

    fn wake(&mut self, index: usize, address: u64, mask: u32, count: u32) -> usize {
        let pid = self.threads[index].pid;
        self.wake_where(count.max(1), |_, of, futex| {
            (of, futex.address) == (pid, address) && futex.mask & mask != 0
        })
    }

    /// Wakes some threads of one futex, and moves further ones to another. Returns the number of both.
    fn requeue(&mut self, index: usize, [from, to]: [u64; 2], [woken, moved]: [u32; 2]) -> usize {
        let pid = self.threads[index].pid;
        let is_waiting = |_: &Self, of, futex: &Futex| (of, futex.address) == (pid, from);
        let woken = self.wake_where(woken, is_waiting);
        woken
            + self.change_waits(moved, is_waiting, |wait| {
                if let Wait::Futex(futex) = wait {
                    futex.address = to;
                }
            })
    }

    /// Wakes up to `count` threads, those that have waited longest. `is_woken` gets the process of each.
    fn wake_where(&mut self, count: u32, is_woken: impl Fn(&Self, i32, &Futex) -> bool) -> usize {
        self.change_waits(count, is_woken, |wait| *wait = Wait::Over(Reply::Return(0)))
    }

    fn change_waits(
        &mut self,
        count: u32,
        is_woken: impl Fn(&Self, i32, &Futex) -> bool,
        change: impl Fn(&mut Wait),
    ) -> usize {
        let waiting = self.parked().filter(|(index, parked)| {
            matches!(&parked.wait, Wait::Futex(it) if is_woken(self, self.threads[*index].pid, it))
        });
        let mut woken: Vec<_> = waiting.map(|(index, parked)| (parked.turn, index)).collect();
        woken.sort_unstable();
        woken.truncate(count as usize);
        for (_, index) in &woken {
            let next = self.next_turn();
            if let State::Parked(Parked { wait, turn, .. }) = &mut self.threads[*index].state {
                change(wait);
                *turn = next;
            }
        }
        woken.len()
    }
}
