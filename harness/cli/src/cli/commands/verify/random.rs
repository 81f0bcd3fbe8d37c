//! `anatomy verify --random`: checks the laws of every run on drawn scenarios.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};

use harness_explore::laws::{Broken, Case, Checker, Law};
use harness_explore::runs::Execute;
use harness_explore::saved_scenario;
use harness_report::incident_report::passages;
use harness_scenario::escape::{shell, terminal};
use serde_json::json;

use super::args::VerifyArgs;
use crate::cli::error::CliError;
use crate::cli::{output, request};

/// The number of cases of each law that are shrunk. Further ones usually have the same reason.
const SHRUNK_MAX: usize = 3;

/// Without `--pairs`, one number in so many has a planted pair, which takes about twenty runs.
const PAIR_INTERVAL: u64 = 10;

/// Checks the cases with these numbers, and saves those that break a law in the folder of `--out`.
pub fn verify(
    args: &VerifyArgs,
    numbers: Range<u64>,
    execute: &Execute<'_>,
) -> Result<u8, CliError> {
    let (folder, jobs) = (&args.out, args.workers.jobs());
    let print = |text: &str| {
        if !args.json.is_printed() {
            output::print_result(text);
        }
    };
    std::fs::create_dir_all(folder)
        .map_err(|error| request::unwritable("--out", folder, &error))?;
    let checker = Checker { execute, shell: &run_in_shell };
    // The name needs quotes in the replay command.
    let scratch = |number: u64| folder.join(format!("scenario {number}'s $copy.toml"));
    let only_planted = args.stories || args.pairs;
    let save_incomplete = |name: String, case: Case, missing: &[&str]| {
        if only_planted && !missing.is_empty() {
            let path = folder.join(name);
            let file = match saved_scenario::save(&path, &case.text()) {
                Ok(saved) => saved.display().to_string(),
                Err(error) => format!("{} (not saved: {error})", path.display()),
            };
            let missing = missing.join(", ");
            output::print_message(&format!("{}: its story omits {missing}\n", terminal(&file)));
        }
    };
    let check_laws = |number: u64| -> Result<BTreeSet<Law>, Broken> {
        let (mut held, path) = (BTreeSet::new(), scratch(number));
        if !only_planted {
            let [.., last] = Law::ALL;
            held = checker.check(&Case::draw(number), &path, last, passages)?;
        }
        if !args.pairs {
            let (laws, missing) = checker.check_story(number, &path, passages)?;
            held.extend(laws);
            save_incomplete(format!("incomplete-{number}.toml"), Case::plant(number), &missing);
        }
        if args.pairs || number % PAIR_INTERVAL == 4 {
            let (laws, missing) = checker.check_pair(number, &path, passages)?;
            held.extend(laws);
            let name = format!("incomplete-pair-{number}.toml");
            save_incomplete(name, Case::plant_pair(number), &missing);
        }
        Ok(held)
    };
    let check = |number| (number, check_laws(number));
    let count = numbers.end - numbers.start;
    let bar = output::bar(count as usize, "checking random scenarios");
    let mut held: BTreeMap<Law, usize> = BTreeMap::new();
    let mut broken: BTreeMap<Law, BTreeMap<u64, Broken>> = BTreeMap::new();
    let add = |(number, result): (u64, Result<BTreeSet<Law>, Broken>)| {
        output::advance(&bar);
        match result {
            Ok(laws) => laws.into_iter().for_each(|law| *held.entry(law).or_default() += 1),
            Err(found) => {
                let line = format!("scenario {number}: {}\n", terminal(&found.evidence));
                bar.suspend(|| output::print_message(&line));
                broken.entry(found.law).or_default().insert(number, found);
            }
        }
    };
    harness_env::run_parallel(jobs, numbers, check, add);
    bar.finish_and_clear();

    let mut page = format!("{count} random scenarios\n\n   held  broken  law\n");
    let (mut laws, mut saved) = (Vec::new(), Vec::new());
    let singles = Law::ALL.into_iter().filter(|_| !args.stories).chain(Law::OF_STORIES);
    for law in singles.filter(|_| !args.pairs).chain(Law::OF_PAIRS) {
        let (held, broken) =
            (held.get(&law).unwrap_or(&0), broken.get(&law).map_or(0, BTreeMap::len));
        let _ = writeln!(page, "{held:>7} {broken:>7}  {}", law.describe());
        laws.push(json!({ "law": law.describe(), "held": held, "broken": broken }));
    }
    print(&page);

    let first = broken.values().flat_map(|cases| cases.iter().take(SHRUNK_MAX));
    let shrink = |(number, found): (&u64, &Broken)| match found.law {
        Law::TrueStory => (*number, (Case::plant(*number), found.clone())),
        Law::TruePair => (*number, (Case::plant_pair(*number), found.clone())),
        _ => {
            let path = scratch(*number);
            (*number, checker.shrink(Case::draw(*number), found.clone(), &path, passages))
        }
    };
    let mut shrunk = BTreeMap::new();
    harness_env::run_parallel(jobs, Vec::from_iter(first), shrink, |(number, case)| {
        shrunk.insert(number, case);
    });
    for (number, (case, found)) in shrunk {
        let path = folder.join(format!("random-{number}.toml"));
        let written = saved_scenario::save(&path, &case.text())
            .map_err(|error| request::unwritable("--out", &path, &error));
        let path = output::defer(written).unwrap_or(path);
        let (law, evidence, file) = (found.law.describe(), &found.evidence, path.to_string_lossy());
        saved.push(
            json!({ "law": law, "evidence": evidence, "file": file, "set": case.settings() }),
        );
        print(&describe(&path, &case, &found));
    }
    args.json.print_summary(&json!({ "laws": laws, "saved": saved }), String::new)?;
    Ok(u8::from(!broken.is_empty()))
}

/// Describes a saved case, with the command that runs it.
fn describe(path: &Path, case: &Case, found: &Broken) -> String {
    let set: String = case.settings().iter().map(|set| format!(" --set {}", shell(set))).collect();
    let (evidence, path) = (terminal(&found.evidence), shell(&path.display().to_string()));
    format!("\nbroken: {}\n  {evidence}\n  anatomy run {path}{set}\n", found.law.describe())
}

/// Gives a command to `sh`, in which `anatomy` is this program, and returns all its output.
fn run_in_shell(command: &str) -> String {
    let program = format!("/proc/{}/exe", std::process::id());
    let script = format!("anatomy() {{ {program} \"$@\"; }}\n{command}");
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(script).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let output = shell.spawn().and_then(|shell| {
        let _guard = harness_explore::workers::Guard::of(&shell);
        shell.wait_with_output()
    });
    match output {
        Ok(output) => {
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
        }
        Err(error) => format!("sh: {error}"),
    }
}
