//! Runs an unchanged test suite against a stack under faults, and raises the alarms of [`crate::model::suite`].

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{MaybeDone, join_all, maybe_done};
use tokio::time::sleep;

use super::sim::Sim;
use crate::hosts::units::units;
use crate::hosts::waits::count_dead_connections;
use crate::model::error::{Error, Result};
use crate::model::kinds::Chaos;
use crate::model::outcome::{Reason, inconclusive};
use crate::model::suite::{Alarm, Pass, Recovery, Role, SuiteRun};
use crate::model::wording::Phrase;
use crate::servers::programs::Program;
use crate::servers::programs::assertions::program_assertions;
use crate::servers::programs::drives::programs;
use crate::servers::programs::gateway::{Gateway, Rules};
use crate::servers::programs::stack::Stack;
use crate::state::disturbance::{Disturbance, Lasting, disturbance};
use crate::state::observer::observer;
use crate::state::report::report;
use crate::state::{config, world};

const HOST: &str = "suite";
/// Most services are back this long after a fault, so that one further pass is enough.
const SETTLING_TIME: Duration = Duration::from_secs(10);
/// The most passes after the faults. Each dead connection of a pool can fail one.
const PASSES_MAX: usize = 30;

/// An unchanged test suite in any language, for [`Stack::check`]. It also converts from a [`Program`].
#[derive(Clone, Debug)]
#[must_use = "pass it to `Stack::check`"]
pub struct Suite {
    program: Program,
    checks: Vec<Program>,
    clients: usize,
    aims: Vec<String>,
    rules: Rules,
}

impl Suite {
    /// Names the command that runs the suite. It has to exit with an error if a test fails.
    pub fn new(program: impl Into<Program>) -> Self {
        let (recovery_time, timeout) = (Duration::from_mins(1), Duration::from_mins(5));
        let rules = Rules { is_plain: false, repeats: Vec::new(), recovery_time, timeout };
        Suite { program: program.into(), checks: Vec::new(), clients: 1, aims: Vec::new(), rules }
    }

    /// Adds a command that has to succeed after the faults, however the suite has ended. It is repeated until the
    /// [`recovery_time`](Self::recovery_time) is over. If the suite talks only to stores, it is the application, and the
    /// check has to hold wherever an error stops it.
    pub fn check(mut self, command: impl Into<Program>) -> Self {
        self.checks.push(command.into());
        self
    }

    /// Runs this many copies at once, so that their requests race. They must not share fixtures.
    ///
    /// # Panics
    /// If the number is 0.
    #[track_caller]
    pub fn clients(self, clients: usize) -> Self {
        assert!(clients > 0, "a suite needs at least one client");
        Suite { clients, ..self }
    }

    /// Narrows the faults, as [`ActiveFault::only_at`](crate::ActiveFault::only_at) does.
    pub fn only_at(mut self, pattern: &str) -> Self {
        self.aims.push(pattern.to_owned());
        self
    }

    /// Lets the gateway repeat further requests, such as `POST /search/*`, `PATCH` or the gRPC method `bank.Ledger/Read`.
    pub fn repeat(mut self, pattern: &str) -> Self {
        self.rules.repeats.push((pattern.to_owned(), true));
        self
    }

    /// Keeps the gateway from repeating these requests.
    pub fn never_repeat(mut self, pattern: &str) -> Self {
        self.rules.repeats.push((pattern.to_owned(), false));
        self
    }

    /// Makes every failure count, for a suite that handles errors itself. Nothing is repeated, and its clock goes on.
    pub fn plain(mut self) -> Self {
        self.rules.is_plain = true;
        self
    }

    /// Sets the virtual time that the services have to recover from a fault. The default is one minute.
    pub fn recovery_time(mut self, time: Duration) -> Self {
        self.rules.recovery_time = time;
        self
    }

    /// Sets how much virtual time the suite may take besides. The default is five minutes.
    pub fn timeout(mut self, time: Duration) -> Self {
        self.rules.timeout = time;
        self
    }
}

impl<P: Into<Program>> From<P> for Suite {
    fn from(program: P) -> Self {
        Suite::new(program)
    }
}

/// A command that waits at its first connection, so that a warm start includes its imports.
struct Held<F: Future> {
    gateway: Rc<Gateway>,
    pass: MaybeDone<std::pin::Pin<Box<F>>>,
}

impl<F: Future<Output = Pass>> Held<F> {
    /// Returns the pass of a command that has ended without a connection.
    async fn wait(&mut self) -> Option<Pass> {
        tokio::select! {
            biased;
            () = self.gateway.called() => None,
            () = &mut self.pass => std::pin::Pin::new(&mut self.pass).take_output(),
        }
    }

    async fn finish(mut self) -> Pass {
        self.gateway.open();
        (&mut self.pass).await;
        pin!(self.pass).take_output().expect("it has ended")
    }
}

impl Stack {
    /// Runs a suite while all services meet these kinds of [chaos](Sim::chaos), heals them, and runs it again. Call it
    /// once in a [search](crate::Builder::search), which confirms each failure with control runs.
    ///
    /// The suite has its own host, which no fault reaches. A gateway there repeats its idempotent requests, and its
    /// timers wait for the services. A failure after an error that has reached it all the same is *excused*.
    ///
    /// # Errors
    /// The suite has failed although no error has reached it, it still fails after the faults, or a
    /// [check](Suite::check) has failed.
    pub async fn check(&self, suite: impl Into<Suite>, kinds: &[Chaos]) -> Result {
        let suite = suite.into();
        let Suite { program, rules, clients, .. } = &suite;
        if self.services().is_empty() {
            return Err("the stack has no running service for the faults".into());
        }
        programs().hosts.borrow().keys().for_each(|host| units().restart_on_error(host));
        programs().flush(None);
        programs().is_suite_running.set(true);
        let ports = self.ports_of(program).await?;
        let hold = async |host: &str, copy| {
            let gateway = Gateway::start((host, copy), rules, ports.clone()).await;
            Held { pass: maybe_done(Box::pin(gateway.run(program))), gateway }
        };
        let mut copies = Vec::new();
        for copy in 0..*clients {
            let host = if *clients == 1 { HOST.to_owned() } else { format!("{HOST}-{}", copy + 1) };
            copies.push(hold(&host, Some(copy)).await);
        }
        self.await_connections(&mut copies).await?;
        let mut again = Vec::new();
        if !rules.is_plain {
            again.push(hold(&format!("{HOST}-again"), None).await);
            self.await_connections(&mut again).await?;
        }
        // A snapshot needs the programs at rest.
        sleep(Duration::from_millis(1)).await;

        suite
            .aims
            .iter()
            .fold(Sim.chaos(self.services(), kinds), |chaos, pattern| chaos.only_at(pattern));
        let passes = join_all(copies.into_iter().map(Held::finish));
        let copies = tokio::select! {
            biased;
            () = imitate_faults() => unreachable!("it never ends"),
            copies = passes => copies,
        };
        let checks = suite.checks.iter().map(Program::command_line).collect();
        let mut run = SuiteRun { copies, checks, ..SuiteRun::default() };
        let result = match config().guidance.role {
            Role::Outage => Ok(()),
            _ => self.judge(&suite, &mut run, again.pop()).await,
        };
        run.has_assertions = program_assertions().has_any();
        observer().update(|observed| observed.suite = Some(run));
        programs().is_suite_running.set(false);
        result
    }

    async fn await_connections(&self, commands: &mut [Held<impl Future<Output = Pass>>]) -> Result {
        let ended =
            join_all(commands.iter_mut().map(Held::wait)).await.into_iter().flatten().next();
        let ports = self.describe_ports();
        match ended.map(|pass| pass.failure.map(|it| it.message)) {
            None => Ok(()),
            Some(Some(failure)) => {
                Err(format!("the suite fails before it connects to the stack: {failure}\n{ports}")
                    .into())
            }
            Some(None) => Err(inconclusive(&format!(
                "the suite passes without a connection to the stack; {ports}"
            ))
            .into()),
        }
    }

    async fn judge(
        &self,
        suite: &Suite,
        run: &mut SuiteRun,
        again: Option<Held<impl Future<Output = Pass>>>,
    ) -> Result {
        Sim.heal();
        let first_start = disturbance().borrow().first_start();
        run.faults = first_start.map(|start| start..disturbance().borrow().last_end);
        for (index, copy) in run.copies.clone().into_iter().enumerate() {
            let Some(failure) = copy.failure else { continue };
            if run.faults.is_none() && matches!(config().guidance.role, Role::Alone) {
                let advice = match suite.clients {
                    1 => self.describe_ports(),
                    count => format!(
                        "{count} copies have run at once. If one passes alone, they share fixtures, or their requests race"
                    ),
                };
                return Err(error("the suite fails: ", failure, &advice));
            }
            match copy.error {
                _ if suite.rules.is_plain => return Err(error("the suite fails: ", failure, "")),
                Some(error) => _ = run.excuse.get_or_insert(error),
                None => {
                    raise(run, Alarm::WrongAnswer(index), error("wrong answer: ", failure, ""))?
                }
            }
        }
        let recovery_time = suite.rules.recovery_time;
        Disturbance::calm(SETTLING_TIME.min(recovery_time)).await;
        let failed_checks = self.run_checks(suite).await?;
        let setting = config().wording.say(Phrase::RecoveryTime);
        let advice = &format!("the services have had {recovery_time:?} to recover; see {setting}");
        let usual = config().guidance.usual.recovery;
        if let Some(again) = again.filter(|_| usual != Recovery::MeetsErrors) {
            if run.faults.is_none() {
                again.gateway.expect(run.refusals());
            }
            let (recovery, pass) = recover(suite, again, usual).await;
            run.recovery = recovery;
            if let Some(failure) = pass.failure.filter(|_| recovery > usual && run.faults.is_some())
            {
                let start = format!("no recovery: {}", pass.error.map_or_default(|it| it + "; "));
                raise(run, Alarm::NoRecovery, error(&start, failure, advice))?;
            }
        }
        if let Some(address) = run.copies.iter().find_map(|copy| copy.closed.clone()) {
            let message = format!("no recovery: {address} is closed for too long\n{advice}");
            raise(run, Alarm::LateRecovery, message.into())?;
        }
        for (index, mut failure) in failed_checks {
            // The first line is the same for all checks that print nothing.
            let name = format!("the check is {}", run.checks[index]);
            failure.names.push(name.clone());
            raise(run, Alarm::FailedCheck(index), error("a check fails: ", failure, &name))?;
        }
        Ok(())
    }

    /// Returns the failures that last, each with the position of its check.
    async fn run_checks(
        &self,
        Suite { checks, rules, .. }: &Suite,
    ) -> Result<Vec<(usize, Reason)>> {
        let Some(first) = checks.first() else { return Ok(Vec::new()) };
        let gateway =
            Gateway::start((&format!("{HOST}-check"), None), rules, self.ports_of(first).await?)
                .await;
        gateway.open();
        let (end, mut pause) = (world().now() + rules.recovery_time, Duration::from_secs(1));
        let mut failures = Vec::new();
        for (index, check) in checks.iter().enumerate() {
            while let Some(failure) = gateway.run(check).await.failure {
                let Some(left) = end.checked_sub(world().now()).filter(|it| !it.is_zero()) else {
                    failures.push((index, failure));
                    break;
                };
                sleep(pause.min(left)).await;
                pause *= 8;
            }
        }
        Ok(failures)
    }
}

/// Returns the failure of a command, with words in front and an optional last line.
fn error(start: &str, Reason { message, names, .. }: Reason, last_line: &str) -> Error {
    Error::from(format!("{start}{message}\n{last_line}").trim_end()).with_names(names)
}

/// Runs the suite until it does as well as `usual`, and returns the last pass.
async fn recover(
    suite: &Suite,
    first: Held<impl Future<Output = Pass>>,
    usual: Recovery,
) -> (Recovery, Pass) {
    let grade = |pass: &Pass| match (&pass.failure, &pass.error) {
        (None, _) => Recovery::Passes,
        (Some(_), None) => Recovery::FailsWithoutErrors,
        (Some(_), Some(_)) => Recovery::MeetsErrors,
    };
    report().detail("the suite runs again".to_owned());
    let gateway = first.gateway.clone();
    let dead_connections = || harness_vtime::dead_sockets() + count_dead_connections();
    let (mut dead, mut has_waited) = (dead_connections(), false);
    let mut pass = first.finish().await;
    for _ in 1..PASSES_MAX {
        // Further passes need such a reason. They would also hide damage, by pushing a broken row off a first page.
        let has_used_one_up = dead_connections() < dead;
        if grade(&pass) <= usual || (!has_used_one_up && std::mem::replace(&mut has_waited, true)) {
            break;
        }
        Disturbance::calm(suite.rules.recovery_time).await;
        report().detail("the suite has failed, and runs again".to_owned());
        dead = dead_connections();
        pass = gateway.run(&suite.program).await;
    }
    (grade(&pass), pass)
}

/// Records an alarm, and fails if that is the run's role.
fn raise(run: &mut SuiteRun, alarm: Alarm, error: Error) -> Result {
    run.alarms.push(alarm);
    match config().guidance.role {
        Role::Alone => {}
        Role::Confirmed(confirmed) if confirmed == alarm => {}
        _ => return Ok(()),
    }
    run.raised = Some(alarm);
    Err(error)
}

/// In an imitation, this slows the suite's clock as the faults did.
async fn imitate_faults() {
    if let Role::Imitation { of: SuiteRun { faults: Some(time), .. }, .. } = &config().guidance.role
    {
        sleep(time.start.saturating_sub(world().now())).await;
        let _fault = Lasting::begin(None);
        sleep(time.end - time.start).await;
    }
    std::future::pending().await
}
