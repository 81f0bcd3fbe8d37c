//! Reads the tables `[[role]]` and `[[fault]]`, with which a scenario extends the targets and the search.

use serde::Deserialize;
use toml::Spanned;

use super::commands::shell_text;
use super::file::File;
use super::inventory::{Inventory, Reach};
use super::target;
use super::values::{Named, distinct};
use crate::ActionKind;
use crate::commands::{CLIENTS, Commands, DeclaredFault, Role};
use crate::error::{Problem, not_among, problem};
use crate::reference::one_of;
use crate::{Factor, FaultAction, ResolvedTarget, Target, placeholder, tables};

/// The actions that a `[[fault]]` can have.
const ACTIONS: [&str; 3] = ["command", "flip-bit", "truncate-file"];

tables! {
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct WrittenRole {
        /// The role's name, for use in targets.
        pub name: Spanned<String>,
        /// A command that succeeds within a second on machines that have the role.
        command: Spanned<String>,
        /// The machines that can have the role. Default: `all`.
        on: Option<Spanned<String>>,
        /// A description.
        #[serde(default, rename = "doc")]
        _doc: String,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct WrittenFault {
        /// The fault's name in findings.
        pub name: Spanned<String>,
        /// `command` (the default), `flip-bit` or `truncate-file`.
        action: Option<Spanned<String>> => one_of(ACTIONS),
        /// A role, or the machines from which `fuzz` picks one. Default: `all`.
        on: Option<Spanned<String>>,
        /// The command to run, for the `command` action.
        command: Option<Spanned<String>>,
        /// A command that undoes `command`. If set, `fuzz` picks a duration.
        undo: Option<Spanned<String>>,
        /// The files for `flip-bit` or `truncate-file`, as in a step.
        file: Option<Spanned<String>>,
        /// A description.
        #[serde(default, rename = "doc")]
        _doc: String,
    }
}

/// Returns the commands of the roles, of the declared faults and of the steps.
pub(super) fn commands(file: &File) -> impl Iterator<Item = &Spanned<String>> {
    let of_steps = file.step.iter().flat_map(|it| [&it.command, &it.undo]);
    let of_faults = file.fault.iter().flat_map(|it| [&it.command, &it.undo]);
    file.role.iter().map(|it| &it.command).chain(of_faults.chain(of_steps).flatten())
}

/// Adds the roles and the faults of a file to its commands, and the roles to the targets of `inventory`.
pub(super) fn read(
    file: &File,
    factors: &Named<Factor>,
    commands: &mut Commands,
    inventory: &mut Inventory,
) -> Result<(), Problem> {
    let machines = |on: &Option<Spanned<String>>, inventory: &Inventory| match on {
        Some(on) if placeholder::is_in(on.get_ref()) => {
            Err(problem(on.span(), "only a [[rule]] can have `$(…)`"))
        }
        Some(on) => target::resolve(on, Reach::Machine, factors, inventory),
        None => Ok(Target::from(ResolvedTarget::All)),
    };
    distinct("the role", file.role.iter().map(|it| &it.name))?;
    for WrittenRole { name, command, on, .. } in &file.role {
        let word = name.get_ref();
        // Only a cluster with Kubernetes has the users' load balancer.
        let is_free = matches!(
            ResolvedTarget::parse_one(word, &[]),
            Some(ResolvedTarget::Named(_) | ResolvedTarget::UsersLoadBalancer)
        );
        if !is_free || word == CLIENTS || inventory.named.contains(word) {
            return Err(problem(name.span(), format!("the name `{word}` is taken")));
        }
        let (command, on) = (shell_text(command)?, machines(on, inventory)?);
        commands.roles.push(Role { name: word.clone(), command, on });
    }
    inventory.named = commands.names();
    distinct("the fault", file.fault.iter().map(|it| &it.name))?;
    for written in &file.fault {
        let action = action(written, machines(&written.on, inventory)?)?;
        commands.faults.push(DeclaredFault { name: written.name.get_ref().clone(), action });
    }
    Ok(())
}

fn action(written: &WrittenFault, on: Target) -> Result<FaultAction, Problem> {
    let keyword = written.action.as_ref().unwrap_or(&written.name);
    let word = written.action.as_ref().map_or(ACTIONS[0], |it| it.get_ref());
    let kind = ActionKind::named(word).filter(|_| ACTIONS.contains(&word));
    let kind = kind.ok_or_else(|| not_among(keyword.span(), "the action", word, ACTIONS))?;
    let keys = [("command", &written.command), ("undo", &written.undo), ("file", &written.file)];
    for (key, value) in keys {
        if let Some(value) = value.as_ref().filter(|_| !kind.keys().contains(&key)) {
            return Err(problem(value.span(), format!("`{word}` takes no `{key}`")));
        }
    }
    let missing = |key| problem(keyword.span(), format!("`{word}` needs `{key}`"));
    let files = || file_pattern(written.file.as_ref().ok_or_else(|| missing("file"))?);
    Ok(match kind {
        ActionKind::FlipBit => FaultAction::FlipBit(on, files()?),
        ActionKind::TruncateFile => FaultAction::TruncateFile(on, files()?),
        ActionKind::Command => {
            let command = shell_text(written.command.as_ref().ok_or_else(|| missing("command"))?)?;
            FaultAction::Command(
                on,
                command,
                written.undo.as_ref().map(shell_text).transpose()?,
                None,
            )
        }
        _ => panic!("`{word}` is in ACTIONS, but has no parser"),
    })
}

/// Returns a pattern of files, relative to the disk.
pub(super) fn file_pattern(written: &Spanned<String>) -> Result<String, Problem> {
    let text = written.get_ref().trim();
    let pattern = text.strip_prefix("/data/").or(text.strip_prefix("./")).unwrap_or(text);
    match pattern.split('/').any(|part| ["", ".", ".."].contains(&part)) {
        true => Err(problem(written.span(), "expected files below /data, such as \"log/*.wal\"")),
        false => Ok(pattern.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use crate::{FaultAction, Scenario};

    const FILE: &str = r#"
        title = "Three servers"
        world = "machines"
        time-zero = 2026-01-01T12:00:00Z
        machine = [{ name = "server", count = 3, command = "serve" }]
        check = [{ name = "whole", command = "true" }]
        role = [{ name = "leader", on = "server", command = "Is-Leader" }]
        fault = [
            { name = "leave", on = "leader", command = "Leave $FACTOR_MODE", undo = "Join" },
            { name = "rot", action = "flip-bit", file = "/data/Log/*.wal" },
        ]
        act = [{ name = "day", starts = 2026-01-01T12:00:00Z, ends = "+1m" }]
        step = [{ act = "day", at = "+1s", actor = "a", action = "command", on = "leader, server-1", command = "Stop" }]
        factor = [{ name = "mode", kind = "environment", levels = ["fast", "slow"] }]
    "#;

    #[test]
    fn commands_and_files_of_faults_keep_their_spelling() {
        let commands =
            Scenario::parse("mine", "mine.toml", FILE).expect("a valid scenario").commands;
        assert!(["Is-Leader", "Leave", "Join", "Stop"].iter().all(|it| commands.mentions(it)));
        std::assert_matches!(&commands.faults[1].action, FaultAction::FlipBit(_, it) if it == "Log/*.wal");
    }

    #[test]
    fn mistake_in_a_role_or_a_fault_is_named() {
        for (from, to, expected) in [
            ("name = \"leader\"", "name = \"server-2\"", "is taken"),
            ("name = \"leader\"", "name = \"pods\"", "is taken"),
            ("on = \"server\"", "on = \"leader\"", "`leader` does not exist"),
            ("\"leader, server-1\"", "\"follower\"", "`follower` does not exist"),
            ("\"flip-bit\"", "\"kill\"", "the action `kill` is unknown"),
            ("action = \"flip-bit\", ", "", "`command` takes no `file`"),
            (", file = \"/data/Log/*.wal\"", "", "`flip-bit` needs `file`"),
            ("/data/Log", "/var/Log", "below /data"),
            ("/data/Log", "../Log", "below /data"),
            ("\"Join\"", "\" \"", "expected a command"),
            ("\"Stop\"", "\"Stop\", duration = \"1s\"", "needs `undo`"),
        ] {
            assert!(FILE.contains(from), "{from}");
            let error =
                Scenario::parse("mine", "mine.toml", &FILE.replace(from, to)).expect_err(to);
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
