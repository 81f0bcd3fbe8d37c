//! The tables of commands and options.

use clap::{Arg, Command};
use harness_scenario::lists::distinct;

use super::table;
use crate::cli::help;

/// The number of commands from which an option is described only once.
const SHARED_MIN: usize = 3;

/// Returns the commands of each group with their full names. A command with subcommands stands for them.
fn groups() -> Vec<(&'static str, Vec<(String, Command)>)> {
    let all = help::command();
    let leaves = |(name, _): &(&str, &str)| {
        let command = all.find_subcommand(name).expect("a command");
        let own = |it: &Command| (format!("{name} {}", it.get_name()), it.clone());
        match command.has_subcommands() {
            true => command.get_subcommands().map(own).collect(),
            false => vec![(name.to_string(), command.clone())],
        }
    };
    help::GROUPS
        .iter()
        .map(|(title, names)| (*title, names.iter().flat_map(leaves).collect()))
        .collect()
}

/// Returns a text of the help as Markdown.
fn sentence(help: impl ToString) -> String {
    let code = |word: &str| {
        let end = word.trim_end_matches([',', '.', ';', ':', ')', ']']).len();
        let is_code = word.starts_with("--") || word.starts_with("[[");
        let end = if word.starts_with("[[") { word.len() } else { end };
        if is_code { format!("`{}`{}", &word[..end], &word[end..]) } else { word.to_owned() }
    };
    let help = help.to_string();
    let parts = help.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => Vec::from_iter(part.split(' ').map(code)).join(" "),
        _ => part.to_owned(),
    });
    let text = Vec::from_iter(parts).join("`");
    match text.rsplit_once(" [default: ") {
        Some((text, default)) => format!("{text}. Default: {}.", default.trim_end_matches(']')),
        None => text + ".",
    }
}

/// Returns an argument as a user types it.
fn usage(arg: &Arg) -> String {
    let named = arg.get_value_names().and_then(<[_]>::first).map(ToString::to_string);
    let value = named.unwrap_or_else(|| arg.get_id().as_str().to_uppercase());
    let is_optional = arg.get_num_args().is_some_and(|count| count.min_values() == 0);
    let Some(long) = arg.get_long() else {
        return if arg.is_last_set() { format!("-- {value}") } else { value };
    };
    match (arg.get_action().takes_values(), is_optional, arg.is_require_equals_set()) {
        (false, ..) => format!("--{long}"),
        (true, true, true) => format!("--{long}[={value}]"),
        (true, true, false) => format!("--{long} [{value}]"),
        (true, false, _) => format!("--{long} {value}"),
    }
}

fn row(arg: &Arg) -> Vec<String> {
    let mut names = format!("`{}`", usage(arg));
    names.extend(arg.get_short().map(|short| format!(", `-{short}`")));
    let mut text = sentence(arg.get_help().expect("every argument has a help"));
    if arg.get_action().takes_values() {
        let values = Vec::from_iter(
            arg.get_possible_values().iter().map(|it| format!("`{}`", it.get_name())),
        );
        text.extend((!values.is_empty()).then(|| format!(" One of {}.", values.join(", "))));
        text.extend(
            arg.get_default_values().iter().map(|it| format!(" Default: `{}`.", it.display())),
        );
    }
    text.extend(arg.is_required_set().then_some(" Required."));
    text.extend(arg.get_env().map(|name| format!(" Variable: `{}`.", name.display())));
    vec![names, text]
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set())
}

/// Returns the table of commands.
pub fn list() -> String {
    let rows = groups().into_iter().flat_map(|(title, commands)| {
        commands.into_iter().enumerate().map(move |(index, (name, command))| {
            let page = match name.as_str() {
                "test" => "operators/command.md#options".to_owned(),
                name => format!("options.md#{}", name.replace(' ', "-")),
            };
            let title = if index == 0 { title } else { "" };
            let about = sentence(command.get_about().expect("every command has a help"));
            vec![title.to_owned(), format!("[`{name}`]({page})"), about]
        })
    });
    table(&["use", "command", "task"], rows)
}

/// Returns a section for each command but `test`.
pub fn options() -> String {
    let all = Vec::from_iter(groups().into_iter().flat_map(|it| it.1).filter(|it| it.0 != "test"));
    let flags = all
        .iter()
        .flat_map(|(_, command)| arguments(command))
        .filter(|arg| !arg.is_positional() && !arg.is_required_set());
    let rows = Vec::from_iter(flags.map(row));
    let mut shared: Vec<Vec<String>> = Vec::new();
    for row in &rows {
        // A name has only one shared meaning.
        if rows.iter().filter(|it| *it == row).count() >= SHARED_MIN
            && shared.iter().all(|it| it[0] != row[0])
        {
            shared.push(row.clone());
        }
    }
    let mut page =
        format!("## Shared options\n\n{}", table(&["option", "meaning"], shared.clone()));
    for (name, command) in &all {
        let (common, own): (Vec<_>, Vec<_>) =
            arguments(command).partition(|it| shared.contains(&row(it)));
        page += &format!("\n## {name}\n\n{}\n", sentence(command.get_about().expect("a help")));
        if !own.is_empty() {
            page += &format!("\n{}", table(&["argument", "meaning"], own.into_iter().map(row)));
        }
        if !common.is_empty() {
            let names = Vec::from_iter(
                common.iter().filter_map(|it| it.get_long()).map(|it| format!("`--{it}`")),
            );
            page += &format!("\n[Shared options](#shared-options): {}.\n", names.join(", "));
        }
    }
    page
}

/// Returns a table for each heading in the help of `test`.
pub fn options_of_test() -> String {
    let all = help::command();
    let test = all.find_subcommand("test").expect("a command");
    let headings = distinct(arguments(test).map(Arg::get_help_heading));
    let tables = headings.into_iter().map(|heading| {
        let rows = arguments(test).filter(|arg| arg.get_help_heading() == heading).map(row);
        table(&[&heading.unwrap_or("option").to_lowercase(), "meaning"], rows)
    });
    Vec::from_iter(tables).join("\n")
}
