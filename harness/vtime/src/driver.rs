//! Runs a program in lock step with a simulation, as a machine, a container or a command.
//!
//! The two never run at the same time, and the clock moves only in the simulation. The program runs until all its
//! threads wait; the simulation runs until the network, the disk or the [`Host`] wakes the program, or until its next
//! deadline. The driver is a part of a simulated process, so a kill, a pause or a skewed clock reaches the program too.

use std::time::Duration;

use harness_env::Env;
use harness_sim::World;
use harness_sim::program_driver::is_interrupted;
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::child::{Child, Rest};
use crate::clock::Clock;
use crate::error::Error;
use crate::event::Event;
use crate::exit::Exit;
use crate::incident::Incident;
use crate::launch::Launch;
use crate::scheduler::Preview;
use crate::snapshot;

/// The time between two runs of a program that nothing wakes.
const IDLE: Duration = Duration::from_hours(24);

/// The part of a simulation that surrounds a program: it takes the output, and gives the input.
pub trait Host: Send {
    /// Takes an action of the program.
    fn take(&mut self, event: Event) -> impl Future<Output = ()> + Send;

    /// Takes a line that the program has written to the file of [`ASSERTIONS`](crate::ASSERTIONS). The line is
    /// empty when a process opens the file, and an unfinished line is passed again when it has grown.
    fn report(&mut self, _line: &str) {}

    /// Takes the unchanged output, with [`Launch::keep_output`].
    fn take_bytes(&mut self, _bytes: &[u8]) {}

    /// Takes an incident of a [watched](Launch::watch) program, after the lines of the same moment.
    fn notice(&mut self, _incident: Incident) {}

    /// Takes the reason why another run with the same seed can differ. It is a sentence without its subject.
    fn doubt(&mut self, reason: &str);

    /// Looks at the program whenever all its threads wait. Returns whether that can have woken one of them.
    fn inspect(&mut self, child: &mut Child, rest: &Rest) -> impl Future<Output = bool> + Send {
        let _ = (child, rest);
        async { false }
    }

    /// Waits for an input, and passes it to the program. The future is dropped if the program wakes first.
    fn give(&mut self, child: &mut Child) -> impl Future<Output = ()> + Send;
}

impl Launch {
    /// As [`Launch::spawn`], for a caller that is a simulated process, which cannot create real ones.
    ///
    /// # Errors
    /// As [`Launch::spawn`].
    pub async fn spawn_in(self, world: World) -> Result<Child, Error> {
        let (sender, spawned) = oneshot::channel();
        world.spawn(async move { drop(sender.send(self.spawn())) });
        spawned.await.expect("the task ends only with the run")
    }
}

impl Child {
    /// Runs the program with the clocks of `env` until its first process ends.
    ///
    /// # Errors
    /// The program cannot go on in virtual time. The host has got what it wrote before.
    pub async fn drive(
        &mut self,
        world: World,
        env: &Env,
        host: &mut impl Host,
    ) -> Result<Exit, Error> {
        let transcript = self.output.transcribe(env.identity());
        snapshot::register(&self.scheduler);
        self.scheduler.lock().preview =
            transcript.and_then(|it| Preview::new(it, &self.output.pipe));
        loop {
            let wall = Duration::from_nanos(env.wall().0.try_into().unwrap_or(0));
            let mut rest = match self.advance(Clock { elapsed: world.now(), wall }) {
                Ok(rest) => rest,
                Err(error) => {
                    for line in self.last_lines() {
                        host.take(Event::Line(line)).await;
                    }
                    return Err(error);
                }
            };
            let doubt = self.scheduler.lock().doubt;
            doubt.into_iter().for_each(|reason| host.doubt(reason));
            let reports = self.scheduler.lock().take_reports();
            reports.iter().for_each(|line| host.report(line));
            for event in std::mem::take(&mut rest.events) {
                host.take(event).await;
            }
            host.take_bytes(&rest.output);
            let incidents = self.scheduler.lock().take_incidents().into_iter();
            incidents.chain(self.output.take_incidents()).for_each(|it| host.notice(it));
            if is_interrupted() {
                // The next poll comes when the process resumes, if it ever does.
                yield_now().await;
                continue;
            }
            if host.inspect(self, &rest).await {
                continue;
            }
            if let Some(exit) = rest.exit {
                return Ok(exit);
            }
            let wait = rest.deadline.map_or(IDLE, |it| it.saturating_sub(world.now()).min(IDLE));
            let woken = self.woken();
            tokio::select! {
                biased;
                () = host.give(self) => {}
                () = woken => {}
                () = sleep(wait) => {}
            }
        }
    }
}
