//! The first page of the help, which groups the commands by their use.

use std::fmt::Write;

use clap::{Command, CommandFactory};

use super::commands::Cli;
use super::commands::test::args::mark_repeatable;
use super::programs;

/// The commands under their headings.
pub const GROUPS: [(&str, &[&str]); 5] = [
    ("Explain an outage", &["run", "explain", "cutsets", "compare", "report", "export"]),
    ("Test an operator", &["test"]),
    (
        "Test a real system, such as etcd, Redis or PostgreSQL, or a simulated one",
        &["fuzz", "interactions", "sweep", "cover", "replay"],
    ),
    ("Write a scenario", &["list", "new", "check", "schema"]),
    ("Other commands", &["completions", "answer", "merge", "verify"]),
];

const FIRST_STEPS: &str = "\
A scenario file describes a cluster or a set of real programs, and the steps of an incident, \
grouped into time windows (acts). Factors are conditions that can differ between runs, and levels \
are their possible values. The seed determines all randomness in a run.

Getting started:
  explain an outage    anatomy new mine && anatomy run mine.toml
  test an operator     anatomy test --help
  test a real system   anatomy fuzz quiet-etcd --program etcd=PATH, and docs/real-programs/tutorial.md
  run a control plane  mini-apiserver --help

`anatomy help COMMAND` lists a command's options. The manual is docs/README.md in the repository.";

/// Returns the whole command line.
pub fn command() -> Command {
    let command = programs::with_option(Cli::command()).mut_subcommands(|it| match it.get_name() {
        "test" => it.mut_args(mark_repeatable),
        _ => it,
    });
    let heading = *command.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}".to_owned();
    let mut groups = GROUPS.iter().peekable();
    let mut next = 0;
    let list = list(&command);
    // A line that continues a description has a deeper indent.
    for line in list.lines().filter(|line| !line.trim().is_empty()) {
        if !line.starts_with("   ") {
            if let Some((title, names)) = groups.next_if(|_| next == 0) {
                let _ = write!(template, "\n\n{heading}{title}:{heading:#}");
                next = names.len();
            }
            next -= 1;
        }
        let _ = write!(template, "\n{line}");
    }
    let _ = write!(template, "\n\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    command.help_template(template).after_help(FIRST_STEPS)
}

/// Returns clap's list of the commands in the order of the groups.
fn list(command: &Command) -> String {
    let names = GROUPS.iter().flat_map(|(_, names)| *names);
    let rows = names.filter_map(|name| {
        Some(Command::new(name).about(command.find_subcommand(name)?.get_about()?.clone()))
    });
    let list = Command::new("anatomy").subcommands(rows).disable_help_subcommand(true);
    let list = list.max_term_width(100).help_template("{subcommands}").render_help();
    list.ansi().to_string()
}

#[test]
fn every_command_stands_under_its_heading() {
    let mut command = command();
    let shown = command.get_subcommands().filter(|it| !it.is_hide_set());
    let mut shown = Vec::from_iter(shown.map(|it| it.get_name().to_owned()));
    let page = command.render_help().to_string();
    for (title, names) in GROUPS {
        let (_, rows) = page.split_once(&format!("\n{title}:\n")).expect(&page);
        let rows = rows.lines().map_while(|row| row.strip_prefix("  ")?.split(' ').next());
        assert_eq!(Vec::from_iter(rows.filter(|name| !name.is_empty())), names, "{page}");
        shown.retain(|name| !names.contains(&name.as_str()));
    }
    assert_eq!(shown, [""; 0]);
}
