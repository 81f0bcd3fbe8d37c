//! Preempts a thread that waits for another one in a loop without any call.
//!
//! Real time decides only when we look. We then step through the thread's instructions. If its registers repeat, the
//! loop cannot end by itself and each pass is like any other, so we stop it at a place that depends only on the loop.
//! A loop that changes its state, such as one that counts its passes, is preempted wherever it is, and the run is not
//! exact from then on.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use super::Scheduler;
use super::signals::bit;
use super::spins::LONG_SLEEP;
use super::thread::Wait;
use crate::error::Error;
use crate::kernel::{Reply, Stop};
use crate::process::BREAKPOINT;

/// The CPU time without a call and without new memory after which we look, with the most steps of that look.
const LOOKS: [(Duration, usize); 2] =
    [(Duration::from_millis(50), 192), (Duration::from_millis(500), 6144)];
const STEPS_MIN: usize = 48;
/// The passes that have to be equal. A counter in memory changes the parity flag in a pattern that never occurs three
/// times in a row.
const PASSES: usize = 3;
/// The same time after which any thread is preempted, once the run is not exact and less patience costs nothing. Until
/// then it is half of the limit on CPU time, because a long computation looks the same.
const SLICE_WITHOUT_EXACTNESS: Duration = Duration::from_millis(100);
/// The flags of the processor that single steps set.
const STEP_FLAGS: u64 = 1 << 8 | 1 << 16;
/// `syscall`, a breakpoint, and `pushf`, which would show those flags.
const UNSTEPPABLE: [&[u8]; 3] = [&[0x0f, 0x05], &[BREAKPOINT], &[0x9c]];

/// The computation of a thread since its last call or page fault.
#[derive(Clone, Copy)]
pub(super) struct Slice {
    cpu_time: Duration,
    faults: u64,
    looks: usize,
}

impl Scheduler {
    /// Looks at a thread that has computed for some time.
    pub(super) fn check_slice(&mut self) -> Result<(), Error> {
        let running = self.threads.iter().position(|it| it.is_running() && it.followed.is_none());
        let Some(index) = running.filter(|_| self.is_traced) else { return Ok(()) };
        let can_preempt = self.threads.iter().filter(|it| !it.is_blocked()).count() > 1
            || self.timers.next_deadline().is_some();
        let thread = &mut self.threads[index];
        thread.haste = 0;
        let (cpu_time, faults) = thread.task.usage();
        thread.slice.take_if(|it| it.faults != faults);
        let slice = thread.slice.get_or_insert(Slice { cpu_time, faults, looks: 0 });
        let used = cpu_time.saturating_sub(slice.cpu_time);
        let look = LOOKS.get(slice.looks).filter(|(time, _)| used >= *time || thread.loops > 0);
        let is_overdue = can_preempt
            && used
                >= if self.doubt.is_none() {
                    self.settings.busy_limit / 2
                } else {
                    SLICE_WITHOUT_EXACTNESS
                };
        if look.is_none() && !is_overdue || thread.task.status().is_none_or(|it| it.is_exiting) {
            return Ok(());
        }
        slice.looks += usize::from(look.is_some());
        let tracee = thread.tracee();
        tracee.interrupt();
        let outcome = match tracee.wait() {
            Stop::Interrupted => self.step_to_rest(index, look.map_or(0, |(_, steps)| *steps)),
            stop => Err(stop),
        };
        match outcome {
            Err(stop) => return self.handle(index, stop),
            Ok(true) => self.threads[index].loops += 1,
            Ok(false) if is_overdue => self.doubt(
                "has computed for long without waiting, so real time has decided when its other threads ran",
            ),
            Ok(false) => {
                self.resume(index, 0);
                return Ok(());
            }
        }
        self.timers.charge(self.threads[index].pid, LONG_SLEEP);
        let end = self.clock.elapsed + LONG_SLEEP;
        self.watchdog.spins_until = Some(end);
        self.hold(index, Wait::Pause(Reply::Continue), Some(end));
        Ok(())
    }

    /// Returns whether a stopped thread is in an endless loop, and if so moves it to the place of its preemption.
    fn step_to_rest(&self, index: usize, steps_max: usize) -> Result<bool, Stop> {
        let (thread, process) = (&self.threads[index], self.process(index));
        let tracee = thread.tracee();
        let mut states = Vec::new();
        let step = || {
            let (mut registers, mut code) = (tracee.registers(), [0; 2]);
            // The kernel would repeat a call that we have interrupted.
            let is_in_call = registers.call as i64 >= 0;
            if is_in_call
                || process.read(registers.rip, &mut code).is_err()
                || UNSTEPPABLE.iter().any(|it| code.starts_with(it))
            {
                return Ok(None);
            }
            (registers.flags, registers.call) = (registers.flags & !STEP_FLAGS, 0);
            let mut hasher = DefaultHasher::new();
            (registers, tracee.float_registers()).hash(&mut hasher);
            match tracee.step() {
                Stop::Signal(libc::SIGTRAP) => Ok(Some(hasher.finish())),
                stop => Err(stop),
            }
        };
        let mut search = || {
            while states.len() < steps_max {
                let Some(state) = step()? else { return Ok(false) };
                states.push(state);
                let is_due =
                    states.len() % STEPS_MIN == 0 && (states.len() / STEPS_MIN).is_power_of_two();
                if let Some(period) = is_due.then(|| period(&states)).flatten() {
                    // Go preempts a goroutine only at some instructions, so the place differs each time.
                    let mut pass = states[states.len() - period..].to_vec();
                    let next = pass.clone();
                    pass.sort_unstable();
                    let place = pass[thread.loops as usize % period];
                    let distance = next.iter().position(|it| *it == place).unwrap_or_default();
                    return (0..distance).try_for_each(|_| step().map(drop)).map(|()| true);
                }
            }
            Ok(false)
        };
        // A step would otherwise remove the handler of this signal.
        let mask = tracee.change_mask(|mask| mask & !bit(libc::SIGTRAP));
        let result = search();
        tracee.change_mask(|_| mask);
        result
    }
}

/// Returns the shortest distance at which all states repeat, if they do so often enough.
fn period(states: &[u64]) -> Option<usize> {
    (1..=states.len() / PASSES).find(|period| states[*period..] == states[..states.len() - period])
}

#[test]
fn parity_of_a_counter_has_no_period() {
    let parities = |start: u64| {
        Vec::from_iter((start..start + 48).map(|it| u64::from((it as u8).count_ones() % 2)))
    };
    assert!((0..256).all(|start| period(&parities(start)).is_none()));
    assert_eq!(period(&[7, 8, 9].repeat(16)), Some(3));
}
