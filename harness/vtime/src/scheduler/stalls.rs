//! Shows the visits of [points](crate::stalls) to a watcher, and stops the threads that it chooses.
//!
//! A stalled thread is in a stop of `ptrace`, before its instruction or its call.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use super::Scheduler;
use super::signals::bit;
use super::thread::{Parked, State, Wait};
use crate::calls::Call;
use crate::error::Error;
use crate::kernel::{Notification, Registers, Reply, Stop};
use crate::process::BREAKPOINT_SIZE;
use crate::stalls::stack::Code;
use crate::stalls::{
    ATOMIC, Author, Deadlock, Mechanism, Operand, PYTHON_DESCRIPTOR, Verdict, Visit, Watcher,
};

/// An argument this close above the stack pointer is the place for a result or a guard, and the lock is the next one.
const FRAME_MAX: u64 = 1 << 16;
/// The register in which Go keeps the goroutine.
const GOROUTINE: usize = 14;
const REPORT_MAX: u64 = 4096;
const QUOTE_MAX: u64 = 400;

/// What a report says about a stalled thread, besides or in place of its stack.
enum Place {
    Site,
    Call(String),
    Python(String),
}

impl Scheduler {
    /// Gives the program its watcher, from now on.
    pub fn watch(&mut self, watcher: Box<dyn Watcher>) {
        assert!(self.settings.scanner.is_some(), "the program was launched with stalls");
        self.watcher = Some(watcher);
        // A program that has not begun yet gets its breakpoints when it does.
        let pids = Vec::from_iter(self.processes.keys().copied().filter(|_| self.is_traced));
        for pid in pids {
            self.add_sites(pid);
            self.add_library_sites(pid);
        }
    }

    /// Sets the breakpoints that the watcher wants in a process.
    pub(super) fn add_sites(&mut self, pid: i32) {
        if let Some((watcher, scanner)) = self.watcher.as_ref().zip(self.settings.scanner) {
            let process = self.processes.get_mut(&pid).expect("a thread has a process");
            process.start_python_hook();
            process.break_at_sites(scanner, |point| watcher.wants(point));
        }
    }

    /// The same in its shared libraries, if it has threads. A server of many processes has dozens, and no use for them.
    pub(super) fn add_library_sites(&mut self, pid: i32) {
        if let Some((watcher, scanner)) = self.watcher.as_ref().zip(self.settings.scanner)
            && self.threads.iter().filter(|thread| thread.pid == pid).count() > 1
        {
            let process = self.processes.get_mut(&pid).expect("a thread has a process");
            process.break_in_libraries(scanner, |point| watcher.wants(point));
        }
    }

    /// Shows a call to the watcher. Returns whether the call has been dealt with.
    pub(super) fn visit_call(&mut self, index: usize, call: Notification) -> Result<bool, Error> {
        let thread = &self.threads[index];
        let Some(name) = Call::from_number(call.number).filter(|_| self.settings.scanner.is_some())
        else {
            return Ok(false);
        };
        if name == Call::write && call.arguments[0] == PYTHON_DESCRIPTOR {
            return self.visit_python(index, call).map(|()| true);
        }
        if !name.is_point() || thread.followed.is_some() || thread.is_postponed {
            return Ok(false);
        }
        let point = &format!("{name:?}");
        let visit = Visit {
            author: Author::Library,
            object: hash(self.subject(index, name, call.arguments)),
            ..self.visit(index, point, Mechanism::Call, name as u64)
        };
        match self.judge(&visit) {
            stall @ Verdict::Stall(_) => {
                let place = Place::Call(self.describe_call(index, name, call.arguments));
                self.stall_call(index, call, stall, place).map(|()| true)
            }
            Verdict::Pass | Verdict::Forget => Ok(false),
        }
    }

    /// Returns the path or the descriptor that a call is about.
    fn subject(&self, index: usize, call: Call, arguments: [u64; 6]) -> String {
        let path =
            call.path_argument().and_then(|it| self.process(index).read_path(arguments[it]).ok());
        path.map_or_else(|| (arguments[0] as i32).to_string(), |path| path.display().to_string())
    }

    /// A runtime with a JIT has no useful stack, but a log line tells where it is.
    fn describe_call(&self, index: usize, call: Call, arguments: [u64; 6]) -> String {
        let length = if matches!(call, Call::write | Call::sendto) {
            arguments[2].min(QUOTE_MAX)
        } else {
            0
        };
        let mut bytes = vec![0; length as usize];
        _ = self.process(index).read(arguments[1], &mut bytes);
        let text = if bytes.is_empty() {
            String::new()
        } else {
            format!(
                ", \"{}\"",
                String::from_utf8_lossy(&bytes).replace(char::is_control, " ").trim_end()
            )
        };
        format!("{call:?}({}{text})", self.subject(index, call, arguments))
    }

    /// Handles a write of the hook: a report with five fields, or else its switch.
    fn visit_python(&mut self, index: usize, call: Notification) -> Result<(), Error> {
        let [_, address, length, ..] = call.arguments;
        let mut bytes = vec![0; length.min(REPORT_MAX) as usize];
        _ = self.process(index).read(address, &mut bytes);
        let text = String::from_utf8_lossy(&bytes);
        let [word, function, author, offset, line] = Vec::from_iter(text.splitn(5, '\t'))[..]
        else {
            let process =
                self.processes.get_mut(&self.threads[index].pid).expect("a thread has a process");
            process.image.python_switch = Some(address);
            if self.watcher.is_some() {
                process.start_python_hook();
            }
            self.release(index, Reply::Return(1));
            return Ok(());
        };
        let function =
            function.replace(|it: char| !it.is_alphanumeric() && !"._-".contains(it), "");
        let point = &format!("{word} in {function}");
        let author = if author == "own" { Author::Own } else { Author::Library };
        match self.judge(&Visit {
            author,
            ..self.visit(index, point, Mechanism::Python, hash((offset, line)))
        }) {
            Verdict::Pass => self.release(index, Reply::Return(1)),
            Verdict::Forget => self.release(index, Reply::Return(0)),
            stall => {
                return self.stall_call(
                    index,
                    call,
                    stall,
                    Place::Python(format!("{function} at {line}")),
                );
            }
        }
        Ok(())
    }

    /// Handles a `SIGTRAP`. Returns whether the thread has reached a site.
    pub(super) fn visit_site(&mut self, index: usize) -> Result<bool, Error> {
        let (tracee, process) = (self.threads[index].tracee(), self.process(index));
        let Some(sites) = process.image.breakpoints_of_sites.clone() else { return Ok(false) };
        let mut registers = tracee.registers();
        registers.rip = registers.rip.wrapping_sub(BREAKPOINT_SIZE);
        let Some(site) = sites.get(&registers.rip) else { return Ok(false) };
        tracee.set_registers(registers);
        let mut visit = self.visit(index, &site.point, Mechanism::Native, registers.rip);
        visit.is_atomic = site.point.starts_with(ATOMIC);
        (visit.author, visit.object) =
            (site.author, object(site.operand, registers, process.is_go()));
        if process.is_go() {
            visit.thread = registers.general(GOROUTINE);
        }
        match self.judge(&visit) {
            Verdict::Pass => self.step_over(index)?,
            Verdict::Forget => {
                _ = self.process(index).write(registers.rip, &[site.byte]);
                self.resume(index, 0);
            }
            stall => self.stall(index, stall, registers, Place::Site),
        }
        Ok(true)
    }

    /// Lets a stopped thread go on. If it is at a site, that keeps its breakpoint.
    pub(super) fn step_over(&mut self, index: usize) -> Result<(), Error> {
        let (tracee, process) = (self.threads[index].tracee(), self.process(index));
        let address = tracee.registers().rip;
        let site = process.image.breakpoints_of_sites.as_ref().and_then(|all| all.get(&address));
        let stop = site.map(|site| {
            // A step would otherwise remove the handler of this signal.
            let mask = tracee.change_mask(|mask| mask & !bit(libc::SIGTRAP));
            let stop = process.without_breakpoint(address, site.byte, || tracee.step());
            tracee.change_mask(|_| mask);
            stop
        });
        match stop {
            None | Some(Stop::Signal(libc::SIGTRAP)) => self.resume(index, 0),
            Some(stop) => self.handle(index, stop)?,
        }
        Ok(())
    }

    fn visit<'a>(
        &self,
        index: usize,
        point: &'a str,
        mechanism: Mechanism,
        site: u64,
    ) -> Visit<'a> {
        Visit {
            point,
            mechanism,
            author: Author::Own,
            site,
            thread: self.threads[index].number as u64,
            object: site,
            turn: self.turns,
            has_rivals: self.threads.len() > 1,
            is_atomic: false,
        }
    }

    fn judge(&mut self, visit: &Visit<'_>) -> Verdict {
        self.watcher.as_mut().map_or(Verdict::Pass, |watcher| watcher.visit(visit))
    }

    fn stall_call(
        &mut self,
        index: usize,
        call: Notification,
        stall: Verdict,
        place: Place,
    ) -> Result<(), Error> {
        match self.take_back(index, call) {
            Ok(registers) => self.stall(index, stall, registers, place),
            Err(stop) => self.handle(index, stop)?,
        }
        Ok(())
    }

    fn stall(&mut self, index: usize, stall: Verdict, registers: Registers, place: Place) {
        let Verdict::Stall(is_over) = stall else { unreachable!("the caller has matched it") };
        self.hold(index, Wait::Stall(is_over), None);
        // Go reads its clock in another way while a thread is stopped.
        self.clock_number += 1;
        let process = &self.processes[&self.threads[index].pid];
        let native = || Code::of(process).stack(registers).lines();
        let stack = || match &place {
            Place::Site => native(),
            Place::Call(call) => [vec![call.clone()], native()].concat(),
            Place::Python(line) => vec![line.clone()],
        };
        self.watcher.as_mut().expect("it has given the verdict").stalled(&stack);
    }

    /// Returns whether one of its processes has ever had two threads.
    pub fn has_had_threads(&self) -> bool {
        self.has_had_threads
    }

    /// Finds the processes in which all threads wait without a limit, or two wait for a lock. Those threads cannot go on.
    pub fn deadlocks(&mut self) -> Vec<Deadlock> {
        if self.parked().any(|(_, parked)| matches!(parked.wait, Wait::Stall(_))) {
            return Vec::new();
        }
        let pids = Vec::from_iter(self.processes.keys().copied());
        pids.into_iter().filter_map(|pid| self.deadlock(pid)).collect()
    }

    fn deadlock(&mut self, pid: i32) -> Option<Deadlock> {
        let own = Vec::from_iter((0..self.threads.len()).filter(|it| self.threads[*it].pid == pid));
        let waiting =
            Vec::from_iter(own.iter().filter_map(|&index| match self.threads[index].state {
                State::Parked(Parked {
                    call: Some(call),
                    wait: Wait::Futex(_),
                    deadline: None,
                    ..
                }) => Some((index, call)),
                _ => None,
            }));
        (waiting.len() > 1).then_some(())?;
        // Another process could post a semaphore.
        let is_certain = waiting.len() == own.len() && self.processes.len() == 1;
        let stopped = Vec::from_iter(
            waiting.into_iter().filter_map(|(index, call)| self.take_back(index, call).ok()),
        );
        let mut stacks = BTreeMap::<_, usize>::new();
        let code = Code::of(&self.processes[&pid]);
        let all = stopped.into_iter().map(|registers| code.stack(registers));
        for stack in all.filter(|stack| is_certain || stack.waits_for_lock()) {
            *stacks.entry(stack.lines()).or_default() += 1;
        }
        let host = self.settings.shared.hostname.clone();
        (stacks.values().sum::<usize>() > 1).then(|| Deadlock {
            host,
            is_certain,
            stacks: stacks.into_iter().collect(),
        })
    }
}

/// Returns the address of the lock or the atomic at a site.
fn object(operand: Operand, registers: Registers, is_go: bool) -> u64 {
    match operand {
        Operand::Memory(base, distance) => {
            base.map_or(0, |it| registers.general(it)).wrapping_add(distance)
        }
        Operand::Argument if is_go => registers.rax,
        Operand::Argument if registers.rdi.wrapping_sub(registers.stack()[0]) < FRAME_MAX => {
            registers.rsi
        }
        Operand::Argument => registers.rdi,
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}
