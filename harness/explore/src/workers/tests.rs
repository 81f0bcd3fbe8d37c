//! Launchers that ignore the program and print a prepared row.

use super::*;
use harness_scenario::outcome::fixtures;

/// A directory with the row of [`fixtures::outcome`]. Each launched worker adds a line to the file
/// `started`.
struct FakeWorker(tempfile::TempDir);

impl FakeWorker {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let header = fixtures::outcome(&fixtures::request());
        let trace = header.digest_trace.clone();
        TraceFile { header, trace }.write(&folder.path().join("row")).expect("a file");
        FakeWorker(folder)
    }

    /// Executes a run through a shell script, which begins in the folder.
    fn execute(&self, script: &str, timeout: Duration) -> Result<Outcome, String> {
        let script = format!("cd '{}' && echo >>started && {script}", self.0.path().display());
        std::fs::write(self.0.path().join("launch"), script).expect("a file");
        let workers = Workers {
            program: "anatomy".into(),
            build: "build".to_owned(),
            launcher: Some(format!("sh '{}'", self.0.path().join("launch").display())),
            timeout,
        };
        workers.execute(&fixtures::request()).map_err(Failure::into_text)
    }

    fn started(&self) -> usize {
        std::fs::read_to_string(self.0.path().join("started")).expect("a file").lines().count()
    }
}

const HOUR: Duration = Duration::from_hours(1);

#[test]
fn killed_worker_and_incomplete_row_are_replaced() {
    let worker = FakeWorker::new();
    let script = "case $(wc -l <started) in \
                  1) kill -9 $$ ;; \
                  2) head -c 100 row ;; \
                  *) cat row ;; esac";
    let outcome = worker.execute(script, HOUR).expect("an outcome");
    let row = TraceFile::<Outcome>::read(&worker.0.path().join("row")).expect("the row");
    assert_eq!((&outcome.digest_trace, outcome.seed), (&row.trace, 7));
    assert_eq!(Outcome { digest_trace: Vec::new(), ..outcome }, row.header);
    assert_eq!(worker.started(), 3);
}

#[test]
fn run_fails_after_three_lost_workers_with_the_last_reason() {
    let worker = FakeWorker::new();
    let error = worker.execute("echo 'node 7 is down' >&2; exit 1", HOUR).expect_err("no row");
    assert!(error.contains("exit status: 1\nnode 7 is down"), "{error}");
    assert_eq!(worker.started(), 3);
}

#[test]
fn rejected_question_is_not_asked_again() {
    let worker = FakeWorker::new();
    let error = worker.execute("echo 'error: no such act' >&2; exit 2", HOUR);
    assert_eq!(error, Err("no such act".to_owned()));
    assert_eq!(worker.started(), 1);
}

#[test]
fn answer_of_a_newer_format_is_refused_at_once() {
    let worker = FakeWorker::new();
    let error = worker.execute("echo '{\"format\":2}'", HOUR).expect_err("a newer format");
    assert!(error.contains("format 2, which is newer"), "{error}");
    assert_eq!(worker.started(), 1);
}

#[test]
fn worker_that_hangs_is_killed_and_named() {
    let worker = FakeWorker::new();
    let error = worker.execute("exec sleep 1000", Duration::from_millis(100)).expect_err("no row");
    assert!(error.contains("launch' anatomy answer` did not finish within 100ms"), "{error}");
}
