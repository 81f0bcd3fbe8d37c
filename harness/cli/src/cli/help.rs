//! The first page of the help, which groups the commands by their use.

use std::fmt::Write;

use clap::{Command, CommandFactory};

use super::commands::Cli;
use super::commands::test::args::mark_repeatable;
use super::programs;

/// The commands under their headings, each with a summary.
const GROUPS: [(&str, &[(&str, &str)]); 4] = [
    (
        "Find failures",
        &[
            ("search", "Test your own services with your own tests"),
            ("interactions", "Find and fix outages, or check a pull request's manifests"),
            ("test", "Test a Kubernetes operator"),
            ("sweep", "Try a scenario with many seeds"),
            ("fuzz", "Try a scenario with random faults"),
        ],
    ),
    (
        "Run a scenario",
        &[
            ("list", "List the built-in scenarios"),
            ("run", "Run one (default: Monzo's outage, a minute or two)"),
            ("replay", "Repeat a run from its seed"),
            ("report", "Write an HTML report"),
            ("new", "Create a scenario file"),
            ("check", "Validate a scenario file"),
        ],
    ),
    (
        "Explain a failure",
        &[
            ("explain", "Which single change prevents it?"),
            ("cutsets", "Which conditions cause it together?"),
            ("compare", "Which response does least harm?"),
        ],
    ),
    (
        "More",
        &[
            ("cover", "Try every pair of settings"),
            ("verify", "Check that runs are deterministic"),
            ("merge", "Merge result files"),
            ("export", "Convert a run for another tool"),
            ("schema", "Print a JSON Schema"),
            ("completions", "Print a shell completion script"),
            ("answer", "Execute one run for a job system"),
        ],
    ),
];

const FIRST_STEPS: &str = "\
Examples:
  anatomy search -- pytest tests/e2e
  anatomy run grpc-quota
  anatomy run zone-loss-9 --seed 3
  anatomy run endpoints-null --set linkerd=1.0.0
  anatomy interactions shop.toml --against main.yaml --fail-on worse

Start with docs/tutorial.md, or for cargo test with docs/library/tutorial.md.
`anatomy help COMMAND` lists a command's options. The manual is docs/README.md.";

/// The arguments of example commands. `test` has its own.
const EXAMPLES: [&str; 18] = [
    "list monzo-2017",
    "run grpc-quota",
    "run endpoints-null --set linkerd=1.0.0",
    "replay zone-loss-9 --seed 3",
    "report zone-loss-9 --open",
    "new mine",
    "new shop --from-manifests k8s/",
    "check mine.toml",
    "sweep grpc-quota --seeds 20 --out runs.jsonl",
    "fuzz quiet-etcd --seeds 20",
    "fuzz quiet-etcd --program etcd=/usr/bin/etcd",
    "interactions quiet-etcd --list",
    "interactions shop.toml",
    "interactions shop.toml --against main.yaml --fail-on worse",
    "explain zone-loss-9",
    "explain monzo-2017-short",
    "cutsets zone-loss-9",
    "compare zone-loss-9",
];

/// Returns the whole command line.
pub fn command() -> Command {
    let command = programs::with_option(Cli::command()).mut_subcommands(|it| match it.get_name() {
        "test" => it.mut_args(mark_repeatable),
        _ => {
            let notes = it.get_after_help().map_or_default(ToString::to_string);
            with_examples(it, &notes)
        }
    });
    let heading = *command.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}".to_owned();
    for (title, commands) in GROUPS {
        let _ = write!(template, "\n\n{heading}{title}:{heading:#}");
        for (name, summary) in commands {
            let _ = write!(template, "\n  {name:14}{summary}");
        }
    }
    let _ = write!(template, "\n\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    command.help_template(template).after_help(FIRST_STEPS)
}

/// Ends a command's help with its examples and `notes`.
fn with_examples(command: Command, notes: &str) -> Command {
    let own = EXAMPLES.into_iter().filter(|it| it.split(' ').next() == Some(command.get_name()));
    let own = Vec::from_iter(own).join("\n  anatomy ");
    match (own.is_empty(), notes.is_empty()) {
        (true, true) => command,
        (true, false) => command.after_help(notes.to_owned()),
        (false, _) => command.after_help(format!("Examples:\n  anatomy {own}\n\n{notes}")),
    }
}

/// The options that only `--help` lists.
const ADVANCED: &str =
    "attach exec history search-luck search-seed success-ratio through worker-timeout";

/// Reduces a command's help for `-h` to the first clause about each common option.
pub fn shorten(command: Command) -> Command {
    let command = command.mut_subcommands(shorten).mut_args(|arg| {
        let help = arg.get_help().map_or_default(ToString::to_string);
        let end = [". ", "; ", ", and ", ", such as ", " [default"]
            .iter()
            .filter_map(|it| help.find(it))
            .min();
        let is_hidden =
            arg.is_hide_set() || ADVANCED.split(' ').any(|it| arg.get_long() == Some(it));
        arg.hide(is_hidden).help(help[..end.unwrap_or(help.len())].to_owned()).hide_env(true)
    });
    with_examples(command, "--help describes all options in full.")
}

#[test]
fn every_example_parses() {
    for example in EXAMPLES {
        let words = ["anatomy"].into_iter().chain(example.split(' '));
        assert!(command().try_get_matches_from(words).is_ok(), "{example}");
    }
}

#[test]
fn every_command_stands_under_its_heading() {
    let mut command = command();
    let shown = command.get_subcommands().filter(|it| !it.is_hide_set());
    let mut shown = Vec::from_iter(shown.map(|it| it.get_name().to_owned()));
    let page = command.render_help().to_string();
    for (title, commands) in GROUPS {
        let names = Vec::from_iter(commands.iter().map(|(name, _)| *name));
        let (_, rows) = page.split_once(&format!("\n{title}:\n")).expect(&page);
        let rows = rows.lines().map_while(|row| row.strip_prefix("  ")?.split(' ').next());
        assert_eq!(Vec::from_iter(rows.filter(|name| !name.is_empty())), names, "{page}");
        shown.retain(|name| !names.contains(&name.as_str()));
    }
    assert_eq!(shown, [""; 0]);
}
