//! Installs the manifests once for many schedules, by forking the run before the program starts.
//!
//! Only a process with one thread can fork, so each job gets a server: a copy of the test's process that installs, and
//! then forks for each task. A fork has the result that the run would have from its start. If it gives no answer, the
//! job executes the task itself.

use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use anatomy_cluster::internal::{receive, send};
use harness_env::Lock;
use harness_sim::fork::{self, Fork, Parent, Server};

use super::plan::Plan;
use super::rounds::{Task, Tried};

/// A task with the end of its time, counted from the start of the plan.
type Question = (Task, Option<Duration>);

impl Plan<'_> {
    /// Returns [`Plan::try_task`] with a server for each of `jobs`. They know the witnesses of the test so far.
    ///
    /// What the functions of the test change in a fork is lost. A process with further threads gets no servers.
    #[doc(hidden)]
    pub fn with_forks(&self, jobs: usize) -> impl Fn(Task, Option<Duration>) -> Tried + Sync {
        let start = |_| Server::start(|stream| self.serve(stream)).ok();
        let idle = Lock::new(Vec::from_iter((0..jobs).map_while(start)));
        move |task, time_left| {
            // A change has runs of its own, whose results the test has to keep.
            let server = idle.lock().pop_if(|_| task.schedule.change().is_none());
            let time = time_left.filter(|it| !it.is_zero());
            let question = (task, time.map(|it| it.saturating_add(self.start.elapsed())));
            let ask = |server: Server| {
                send(&server.stream, &question).ok()?;
                let answer: Option<Tried> = receive(&server.stream).ok()?;
                idle.lock().push(server);
                answer
            };
            server.and_then(ask).unwrap_or_else(|| {
                let time = question.1.map(|end| end.saturating_sub(self.start.elapsed()));
                let run =
                    |settings: &_, schedule: &_| self.case.run(settings, schedule, &self.expected);
                self.try_with(question.0, time, Box::new(run))
            })
        }
    }

    fn serve(&self, stream: UnixStream) {
        let own = Arc::new(Lock::new(None));
        let shared = own.clone();
        let choose = move || {
            let (question, parent) = fork_for_each(&stream).unwrap_or_else(|| fork::exit(0));
            let schedule = question.0.schedule.clone();
            *shared.lock() = Some((question, parent));
            schedule
        };
        self.case.install(self.settings, &self.expected, Box::new(choose), &|run| {
            let Some(((task, end), parent)) = own.lock().take() else { return };
            let time = end.map(|end| end.saturating_sub(self.start.elapsed()));
            let tried = serde_json::to_vec(&self.try_with(task, time, run));
            parent.finish(&tried.expect("all keys are strings"));
        });
    }
}

/// Returns in each fork. The server passes on their answers, and returns `None` when it cannot go on.
fn fork_for_each(stream: &UnixStream) -> Option<(Question, Parent)> {
    loop {
        let question = receive(stream).ok()?;
        let answer: Option<Tried> = match fork::fork().ok()? {
            Fork::Child(parent) => return Some((question, parent)),
            Fork::Finished(answer) => serde_json::from_slice(&answer).ok(),
            Fork::Lost => None,
        };
        send(stream, &answer).ok()?;
    }
}
