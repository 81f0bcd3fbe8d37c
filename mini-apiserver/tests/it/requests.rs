//! Compares the answers to requests with those of Kubernetes: verbs, subresources, selectors, headers and
//! parameters. `tests/requests/README.md` describes the files.
//!
//! One test holds the program to the recorded answers, and the other kube-apiserver itself. That server decides from
//! caches that lag by any time on a busy machine, and its watches can end before their first event. So it gets a request
//! that changes nothing again until the answer is the recorded one, and a run that still differs is repeated.

mod outcome;
mod script;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use crate::differential::verdict::hash;
use crate::differential::{FLAGS, matches};
use crate::program::Program;
use crate::upstream::{Client, Options, Upstream};
use script::{Line, Request};

const COMMAND: &str = "ANATOMY_UPDATE_ANSWERS=1 cargo test -p mini-apiserver --test it requests::kubernetes -- --include-ignored";
/// How often a run repeats requests at most, in all.
const POLLS_MAX: usize = 6000;

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/requests").join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(file(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Sends all requests, and returns their outcomes in the same order. Safe requests are repeated until they have their
/// verdict in `awaited`, which can be empty.
#[expect(clippy::disallowed_methods, reason = "the programs run in real time")]
fn play(lines: &[Line], awaited: &[String], connect: impl Fn() -> Client) -> Vec<Value> {
    let (mut client, mut outcomes, mut polls) = (connect(), Vec::new(), 0..POLLS_MAX);
    let requests: Vec<&Request> = lines.iter().flat_map(|line| &line.requests).collect();
    for batch in requests.chunk_by(|a, b| a.is_watch && b.is_watch) {
        let mut watchers = Vec::from_iter(batch.iter().filter(|it| it.is_watch).map(|_| connect()));
        let clients =
            if watchers.is_empty() { std::slice::from_mut(&mut client) } else { &mut watchers };
        batch.iter().zip(&mut *clients).for_each(|(request, client)| request.begin(client));
        for (request, client) in batch.iter().zip(clients) {
            let wanted = awaited.get(outcomes.len()).filter(|_| request.is_safe());
            outcomes.push(loop {
                let (outcome, is_awaited) = request.poll(client);
                if is_awaited && wanted.is_none_or(|it| *it == verdict(&outcome))
                    || polls.next().is_none()
                {
                    break outcome;
                }
                std::thread::sleep(Duration::from_millis(50));
                request.begin(client);
            });
        }
    }
    outcomes
}

fn verdict(outcome: &Value) -> String {
    format!("{},{}", outcome["status"], hash(&outcome.to_string()))
}

/// Returns the recorded verdict of each request.
fn recorded(lines: &[Line]) -> Vec<String> {
    let text = read("answers.txt");
    let mut rows = text.lines().filter(|row| !row.starts_with('#'));
    let mut verdicts: Vec<String> = Vec::new();
    for line in lines {
        let row = rows.next().and_then(|row| row.strip_prefix(&line.heading));
        let row = row.unwrap_or_else(|| panic!("{} has changed; run\n    {COMMAND}", line.heading));
        for word in row.split_whitespace() {
            let repeated = verdicts.last().filter(|_| word == "=");
            verdicts.push(repeated.map_or(word, String::as_str).to_string());
        }
    }
    verdicts
}

fn record(lines: &[Line], outcomes: &[Value]) -> String {
    let (mut text, mut verdicts) = (String::new(), outcomes.iter().map(verdict));
    for line in lines {
        text += &line.heading;
        let mut last = String::new();
        for verdict in verdicts.by_ref().take(line.requests.len()) {
            text += " ";
            text += if verdict == last { "=" } else { &verdict };
            last = verdict;
        }
        text += "\n";
    }
    text
}

/// Returns the file in which the test of kube-apiserver leaves its whole answers, by their verdicts.
fn whole_answers() -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("answers-of-kubernetes.json")
}

/// Describes the requests whose outcomes lack the recorded verdict.
fn explain(cases: &[(&Request, &String, &Value)]) -> String {
    let text = std::fs::read(whole_answers()).unwrap_or_default();
    let known: BTreeMap<String, Value> = serde_json::from_slice(&text).unwrap_or_default();
    let describe = |(request, recorded, found): &(&Request, &String, &Value)| {
        let theirs = known.get(&format!("{} {recorded}", request.name));
        let text = theirs.map(|theirs| outcome::contrast(theirs, found));
        let text = text.unwrap_or_else(|| format!("    recorded: {recorded}\n    found: {found}"));
        format!("{}\n{text}\n", request.name)
    };
    cases.iter().map(describe).collect()
}

/// Starts the program with the settings of [`Upstream`]. Returns it with a source of its clients.
pub fn start_program(name: &str) -> (Program, impl Fn() -> Client + use<>) {
    let dir = tempfile::tempdir().expect("a folder");
    let pair =
        rcgen::generate_simple_self_signed(["127.0.0.1".to_string()]).expect("a certificate");
    let (certificate, key) = (pair.cert.pem(), pair.signing_key.serialize_pem());
    let flags = [
        ("tls-cert-file", certificate.as_str()),
        ("tls-private-key-file", &key),
        ("service-account-signing-key-file", &key),
        ("token-auth-file", "admin-token,admin,admin,system:masters\n"),
    ];
    let flags = flags.map(|(flag, text)| {
        std::fs::write(dir.path().join(flag), text).expect("a file");
        format!("--{flag}={}", dir.path().join(flag).display())
    });
    let flags = flags.iter().map(String::as_str).chain(["--no-nodes", "--controllers="]);
    let program = Program::start(name, &flags.collect::<Vec<_>>());
    let trusted = pair.cert.der().clone();
    let address = program.address();
    let connect = move || {
        Client::with_tls(address, trusted.clone())
            .with_header("Authorization", "Bearer admin-token")
    };
    (program, connect)
}

#[test]
#[ignore = "slow"]
fn program_gives_the_recorded_answers_of_kubernetes() {
    let lines = script::lines();
    let verdicts = recorded(&lines);
    let (_program, connect) = start_program("requests");
    let outcomes = play(&lines, &[], connect);
    let text = read("differences.txt");
    let patterns: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    let mut unused: BTreeSet<&str> = patterns.iter().copied().collect();
    let (mut new, mut known, total) = (Vec::new(), 0, outcomes.len());
    let requests = lines.iter().flat_map(|line| &line.requests);
    for ((request, recorded), outcome) in requests.zip(&verdicts).zip(&outcomes) {
        if *recorded == verdict(outcome) {
            continue;
        }
        match patterns.iter().find(|pattern| matches(pattern, &request.name)) {
            Some(pattern) => {
                unused.remove(pattern);
                known += 1;
            }
            None => new.push((request, recorded, outcome)),
        }
    }
    println!("{total} requests, of which {known} differ as listed");
    assert!(new.is_empty(), "{} of {total} requests differ:\n{}", new.len(), explain(&new));
    assert!(unused.is_empty(), "differences.txt lists requests that do not differ: {unused:#?}");
    assert!(total >= 5000, "there are only {total} requests");
}

#[test]
#[ignore = "slow"]
fn kubernetes_gives_the_recorded_answers() {
    let options = Options { apiserver: &FLAGS[..1], ..Options::default() };
    let (lines, is_update) =
        (script::lines(), std::env::var_os("ANATOMY_UPDATE_ANSWERS").is_some());
    let requests = || lines.iter().flat_map(|line| &line.requests);
    Upstream::attempt(options, |upstream, _| {
        crate::websocket::check(|| upstream.client());
        let awaited = if is_update { Vec::new() } else { recorded(&lines) };
        let outcomes = play(&lines, &awaited, || upstream.client());
        let version = upstream.client().get("/version").body["gitVersion"].take();
        if is_update {
            let head =
                format!("# The answers of kube-apiserver {version}. Update with\n# {COMMAND}\n");
            std::fs::write(file("answers.txt"), head + &record(&lines, &outcomes)).expect("a file");
        }
        let verdicts = recorded(&lines);
        let all = requests().zip(&verdicts).zip(&outcomes).map(|((a, b), c)| (a, b, c));
        let changed: Vec<_> =
            all.filter(|(_, recorded, found)| **recorded != verdict(found)).collect();
        if !changed.is_empty() {
            return Err(format!("{version} differs:\n{}\n{COMMAND}", explain(&changed)));
        }
        let keys = requests().zip(&verdicts).map(|(it, verdict)| format!("{} {verdict}", it.name));
        let whole = Value::from_iter(keys.zip(outcomes));
        std::fs::write(whole_answers(), whole.to_string()).expect("a file");
        Ok(())
    });
}
