//! Reads the tables with commands: `[[machine]]`, `[[check]]`, `[[file]]`, and clients and journeys with `command`.

use std::ops::Range;
use std::path::{Component, Path};
use std::time::Duration;

use serde::Deserialize;
use toml::de::{DeArray, DeTable, DeValue};
use toml::{Spanned, Table, Value};

use super::file::File;
use super::include::Sources;
use super::values::{distinct, duration, label, unique, within};
use crate::commands::{self, CLIENTS, Check, Client, Command, Commands, Machine, Points};
use crate::error::{Problem, not_among, problem};
use crate::{SystemKind, known_names, tables};

/// The most machines, and the most clients with a command. Each is a real process.
const PROCESSES_MAX: u32 = 50;
const CHECK_TIME: Duration = Duration::from_mins(5);
const DEFAULT_ZONE: &str = "a";
/// The value of `entry` and of `kind` that `command` implies.
pub(super) const COMMAND: &str = "command";

type Patterns = Option<Spanned<Vec<String>>>;

tables! {
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct WrittenMachine {
        /// The host name.
        pub name: Spanned<String>,
        /// The number of machines, named `NAME-1`, `NAME-2` and so on. At most 50 per scenario.
        count: Option<Spanned<u32>>,
        /// The zone. By default, machines are assigned to zones round-robin.
        zone: Option<Spanned<String>>,
        /// A user name from your `/etc/passwd`, or a UID. Default: root in the machine's user
        /// namespace.
        user: Option<Spanned<String>>,
        /// The program that anatomy [keeps running](real-programs/reference.md#when-a-program-ends).
        command: Option<Spanned<String>>,
        /// If `true`, its programs may survive [the crash of a subprocess or a thread](real-programs/reference.md#crashes).
        #[serde(default)]
        allow_worker_crashes: bool,
        /// The functions in which a Go program [can be stopped](real-programs/reference.md#points-and-traps).
        points: Patterns,
        /// The probability that a thread pauses at each of the `points`.
        pauses: Option<Spanned<f64>>,
        /// A description.
        #[serde(default, rename = "doc")]
        _doc: String,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct WrittenCheck {
        /// The name of the check.
        name: Spanned<String>,
        /// A command that runs 10 s after all faults end. It must exit with status 0.
        command: Spanned<String>,
        /// The machine that runs `command`. Default: `clients`.
        on: Option<Spanned<String>>,
        /// The timeout. Default: 5 minutes.
        within: Option<Spanned<String>>,
        /// If `true`, exit status 1 sets the run's severity to `data-loss`. Other failures are only
        /// violations.
        #[serde(default)]
        data_loss: bool,
        /// A description.
        #[serde(default, rename = "doc")]
        _doc: String,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct WrittenFile {
        /// The text file to create on every disk, relative to `/data`.
        path: Spanned<String>,
        /// The content. Default: read from `path` in the scenario's directory.
        pub text: Option<String>,
    }
}

/// Adds the keys that a table with a command, or a file with only machines, can leave out.
pub(super) fn add_implied_keys(root: &mut DeTable<'_>) {
    let text = |text: &'static str| DeValue::String(text.into());
    let number = |text: &'static str| DeValue::parse(text).expect("a number").into_inner();
    let imply = |tables: Option<&mut Spanned<DeValue<'_>>>,
                 keys: &[(&'static str, DeValue<'static>)]| {
        let Some(DeValue::Array(tables)) = tables.map(Spanned::get_mut) else { return };
        for table in tables.iter_mut() {
            let Some(span) = table.get_ref().get(COMMAND).map(Spanned::span) else { continue };
            keys.iter().for_each(|(key, value)| add(table.get_mut(), key, value, &span));
        }
    };
    let client = [("kind", text(COMMAND)), ("count", number("1")), ("pause", text("1s"))];
    imply(root.get_mut("client"), &client);
    if let Some(DeValue::Table(workload)) = root.get_mut("workload").map(Spanned::get_mut) {
        imply(workload.get_mut("journey"), &[("entry", text(COMMAND))]);
    }

    let world = root.get("world").filter(|it| it.get_ref().as_str() == Some("machines"));
    let Some(span) = world.map(Spanned::span) else { return };
    let machines = root.get("machine").and_then(|it| it.get_ref().as_array());
    let mut zones = DeArray::new();
    for zone in machines.into_iter().flatten().filter_map(|it| it.get_ref().get("zone")) {
        if zones.iter().all(|it| it.get_ref().as_str() != zone.get_ref().as_str()) {
            zones.push(zone.clone());
        }
    }
    if zones.is_empty() {
        zones.push(Spanned::new(span.clone(), text(DEFAULT_ZONE)));
    }
    let empty = Spanned::new(span.clone(), DeValue::Table(DeTable::new()));
    let cluster = root.entry(Spanned::new(span.clone(), "cluster".into())).or_insert(empty);
    add(cluster.get_mut(), "zones", &DeValue::Array(zones), &span);
}

fn add<'t>(table: &mut DeValue<'t>, key: &'static str, value: &DeValue<'t>, span: &Range<usize>) {
    if let DeValue::Table(table) = table {
        let value = Spanned::new(span.clone(), value.clone());
        table.entry(Spanned::new(span.clone(), key.into())).or_insert(value);
    }
}

/// Whether the file has only machines, and no etcd.
pub(super) fn is_of_machines(file: &File) -> bool {
    file.world.as_ref().is_some_and(|world| world.get_ref() == "machines")
}

/// Reads the files without a `text` from beside the file that names them, and notes the factors that commands use.
/// Returns whether it has read one.
pub(super) fn load(file: &mut File, sources: &Sources) -> Result<bool, Problem> {
    let (mut has_read, is_of_machines) = (false, is_of_machines(file));
    for WrittenFile { path, text } in &mut file.file {
        let mut parts = Path::new(path.get_ref()).components().peekable();
        if parts.peek().is_none() || !parts.all(|it| matches!(it, Component::Normal(_))) {
            let message = "expected a path inside the scenario's directory, without `./` or `..`";
            return Err(problem(path.span(), message));
        }
        if text.is_none() {
            let whole = Path::new(sources.path_at(&path.span())).with_file_name(path.get_ref());
            let unread = |error| {
                let message = format!("cannot read {}: {error}", whole.display());
                let help = "a [[file]] must be text; pass a binary with --program NAME=PATH";
                Problem {
                    span: path.span(),
                    message,
                    help: whole.is_file().then(|| help.to_owned()),
                }
            };
            (*text, has_read) = (Some(crate::read_text(&whole).map_err(unread)?), true);
        }
    }
    let commands = (file.machine.iter().filter_map(|it| it.command.as_ref()))
        .chain(file.client.iter().filter_map(|it| it.command.as_ref()))
        .chain(file.workload.journey.iter().filter_map(|it| it.command.as_ref()))
        .chain(file.check.iter().map(|it| &it.command))
        .chain(super::declared::commands(file));
    let files = file.file.iter().filter_map(|it| it.text.as_ref());
    let texts: Vec<&String> = commands.map(Spanned::get_ref).chain(files).collect();
    let names = file.factor.iter().map(|it| &it.name).chain(file.number.iter().map(|it| &it.name));
    // Without etcd, the names of its switches are free.
    let is_free = |name: &&String| is_of_machines || known_names::levels(name).is_none();
    let is_used = |name: &&String| {
        texts.iter().any(|text| commands::has_word(text, &commands::variable(name)))
    };
    let used = Vec::from_iter(names.map(Spanned::get_ref).filter(is_free).filter(is_used).cloned());
    file.parameters.extend(used);
    Ok(has_read)
}

/// Writes the texts of the files into the tables of the scenario.
pub(super) fn inline_in(all: &mut Table, file: &File) {
    let tables = all.get_mut("file").and_then(Value::as_array_mut).into_iter().flatten();
    for (table, written) in tables.filter_map(Value::as_table_mut).zip(&file.file) {
        table.extend(written.text.clone().map(|text| ("text".to_owned(), Value::from(text))));
    }
}

/// Returns the commands of a file.
pub(super) fn read(file: &File, system: SystemKind) -> Result<Commands, Problem> {
    let journeys = || file.workload.journey.iter();
    let first = (file.machine.iter().map(|it| it.name.span()))
        .chain(file.check.iter().map(|it| it.name.span()))
        .chain(file.role.iter().map(|it| it.name.span()))
        .chain(file.fault.iter().map(|it| it.name.span()))
        .chain(journeys().filter_map(|it| Some(it.command.as_ref()?.span())))
        .next();
    match (first, &file.world) {
        (Some(span), _) if system == SystemKind::Kubernetes => {
            return Err(problem(span, "commands need world = \"machines\" or world = \"etcd\""));
        }
        (_, Some(world)) if is_of_machines(file) && file.machine.is_empty() => {
            return Err(problem(world.span(), "missing [[machine]]"));
        }
        _ => {}
    }
    let machines = machines(file)?;
    let command = |text: &Spanned<String>, on: &Option<Spanned<String>>| {
        let names = || machines.iter().map(|it| it.name.as_str()).chain([CLIENTS]);
        if let Some(on) = on.as_ref().filter(|on| names().all(|name| name != on.get_ref())) {
            return Err(not_among(on.span(), "the machine", on.get_ref(), names()));
        }
        command(text, on.as_ref().map_or(CLIENTS, |on| on.get_ref()))
    };
    let mut all = Commands { allows_inconclusive: file.allow_inconclusive, ..Commands::default() };
    for journey in journeys() {
        let (entry, on) = (&journey.entry, journey.on.as_ref().map(Spanned::span));
        if let Some(text) = written_command(file, &journey.command, ("entry", entry), on)? {
            all.journeys.insert(journey.name.get_ref().clone(), command(text, &journey.on)?);
        }
    }
    for client in &file.client {
        let keys =
            client.on.as_ref().map(Spanned::span).or(client.points.as_ref().map(Spanned::span));
        let keys = keys.or(client.pauses.as_ref().map(Spanned::span));
        let Some(text) = written_command(file, &client.command, ("kind", &client.kind), keys)?
        else {
            continue;
        };
        if client.pause.span() != text.span() {
            return Err(problem(
                client.pause.span(),
                "`pause` cannot be combined with `command`; sleep in the command instead",
            ));
        }
        let (command, points) =
            (command(text, &client.on)?, points(&client.points, &client.pauses)?);
        for number in 1..=within(&client.count, "count", 1..=PROCESSES_MAX)? {
            let command = Command { number, points: points.clone(), ..command.clone() };
            all.clients.push(Client { name: format!("client-{}", all.clients.len() + 1), command });
        }
        at_most(all.clients.len(), "clients with a command", client.count.span())?;
    }
    distinct("the check", file.check.iter().map(|it| &it.name))?;
    for check in &file.check {
        all.checks.push(Check {
            name: check.name.get_ref().clone(),
            command: command(&check.command, &check.on)?,
            within: check.within.as_ref().map_or(Ok(CHECK_TIME), duration)?,
            is_data_loss: check.data_loss,
        });
    }
    unique("the file", file.file.iter().map(|it| &it.path))?;
    for WrittenFile { path, text } in &file.file {
        all.files.insert(path.get_ref().clone(), text.clone().unwrap_or_default());
    }
    let (patterns, pauses) = (&file.cluster.points, &file.cluster.pauses);
    if let Some(patterns) = patterns.as_ref().filter(|_| is_of_machines(file)) {
        return Err(problem(patterns.span(), "without etcd, set `points` in a [[machine]]"));
    }
    all.member_points = points(patterns, pauses)?;
    for text in super::declared::commands(file) {
        all.of_faults.push(Command { text: shell_text(text)?, ..Command::default() });
    }
    Ok(Commands { machines, ..all })
}

/// Returns the command of a client or a journey, whose key `entry` or `kind` has to agree with it. `others` is the
/// place of a key that only such a table can have.
fn written_command<'f>(
    file: &File,
    command: &'f Option<Spanned<String>>,
    (key, value): (&str, &Spanned<String>),
    others: Option<Range<usize>>,
) -> Result<Option<&'f Spanned<String>>, Problem> {
    match (command, value.get_ref() == COMMAND, others) {
        (Some(command), true, _) => Ok(Some(command)),
        (Some(_), false, _) => {
            Err(problem(value.span(), format!("`command` cannot be combined with `{key}`")))
        }
        (None, true, _) => Err(problem(value.span(), "missing field `command`")),
        (None, _, _) if is_of_machines(file) => Err(problem(
            value.span(),
            format!("this scenario has no etcd: use `command` instead of `{key}`"),
        )),
        (None, _, Some(span)) => Err(problem(span, "this key needs `command`")),
        (None, _, None) => Ok(None),
    }
}

fn machines(file: &File) -> Result<Vec<Machine>, Problem> {
    distinct("the machine", file.machine.iter().map(|it| &it.name))?;
    let zones: Vec<&str> = file.cluster.zones.get_ref().iter().map(|it| &**it.get_ref()).collect();
    let mut all: Vec<Machine> = Vec::new();
    for written in &file.machine {
        let (group, points) = (written.name.get_ref(), points(&written.points, &written.pauses)?);
        let count =
            written.count.as_ref().map(|it| within(it, "count", 1..=PROCESSES_MAX)).transpose()?;
        let zone = written.zone.as_ref();
        if let Some(zone) = zone.filter(|it| !zones.contains(&it.get_ref().as_str())) {
            return Err(not_among(zone.span(), "the zone", zone.get_ref(), zones));
        }
        for number in 1..=count.unwrap_or(1) {
            let name = count.map_or_else(|| group.clone(), |_| format!("{group}-{number}"));
            let is_member = name.starts_with("etcd-") && !is_of_machines(file);
            let is_taken = |word: &String| {
                all.iter().any(|it| it.name == *word || (it.group == *word && word != group))
            };
            if is_member
                || ["all", CLIENTS, "office"].contains(&&**group)
                || is_taken(&name)
                || (number == 1 && is_taken(group))
            {
                return Err(problem(written.name.span(), format!("the name `{name}` is taken")));
            }
            label(&Spanned::new(written.name.span(), name.clone()))?;
            let command = written.command.as_ref().map(|text| command(text, &name)).transpose()?;
            all.push(Machine {
                group: group.clone(),
                zone: zone
                    .map_or(zones[(number as usize - 1) % zones.len()], |it| it.get_ref())
                    .to_owned(),
                allows_worker_crashes: written.allow_worker_crashes,
                user: written.user.as_ref().map(|it| it.get_ref().clone()),
                command: command.map(|it| Command { number, points: points.clone(), ..it }),
                name,
            });
        }
        at_most(all.len(), "machines", written.name.span())?;
    }
    Ok(all)
}

fn command(text: &Spanned<String>, machine: &str) -> Result<Command, Problem> {
    let (text, machine) = (shell_text(text)?, machine.to_owned());
    Ok(Command { text, machine, number: 1, points: Points::default() })
}

pub(super) fn shell_text(text: &Spanned<String>) -> Result<String, Problem> {
    match text.get_ref().trim() {
        line if line.is_empty() || line.contains('\0') => {
            Err(problem(text.span(), "expected a command for `sh`"))
        }
        line => Ok(line.to_owned()),
    }
}

fn points(patterns: &Patterns, pauses: &Option<Spanned<f64>>) -> Result<Points, Problem> {
    let patterns = patterns.as_ref().map_or_default(|it| it.get_ref().clone());
    match pauses {
        Some(pauses) if patterns.is_empty() => {
            Err(problem(pauses.span(), "`pauses` needs `points`"))
        }
        Some(pauses) => Ok(Points { patterns, pauses: within(pauses, "pauses", 0.0..=1.0)? }),
        None => Ok(Points { patterns, pauses: 0.0 }),
    }
}

fn at_most(count: usize, what: &str, span: Range<usize>) -> Result<(), Problem> {
    match count > PROCESSES_MAX as usize {
        true => {
            Err(problem(span, format!("too many {what}: {count}; the limit is {PROCESSES_MAX}")))
        }
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::{ResolvedTarget, Scenario};

    const FILE: &str = r#"
        title = "Three servers"
        world = "machines"
        time-zero = 2026-01-01T12:00:00Z
        cluster.zones = ["a", "b"]
        machine = [
            { name = "server", count = 3, command = "Serve  --Sync ${FACTOR_SYNC_MODE}" },
            { name = "proxy", zone = "b", user = "Nobody" },
        ]
        client = [{ command = "./Client.py", on = "proxy" }]
        file = [{ path = "Client.py", text = "Text" }]
        check = [{ name = "whole", command = "true" }]
        workload = { patience = "1s", journey = [{ name = "ping", command = "ping", rate = 1, objective = 0.9 }] }
        act = [{ name = "day", starts = 2026-01-01T12:00:00Z, ends = "+1m" }]
        step = [{ act = "day", at = "+1s", actor = "a", action = "kill", on = "server, proxy" }]
        factor = [{ name = "sync-mode", kind = "environment", levels = ["always", "never"] }]
    "#;

    #[test]
    fn commands_keep_their_spelling_and_machines_are_targets() {
        let scenario = Scenario::parse("mine", "mine.toml", FILE).expect("a valid scenario");
        let commands = &scenario.commands;
        let machines = commands.machines.iter().map(|it| format!("{} {}", it.name, it.zone));
        assert_eq!(Vec::from_iter(machines), ["server-1 a", "server-2 b", "server-3 a", "proxy b"]);
        let texts = commands.all().skip(2).map(|it| format!("{} {}", it.machine, it.text));
        assert_eq!(
            Vec::from_iter(texts),
            [
                "server-3 Serve  --Sync ${FACTOR_SYNC_MODE}",
                "proxy ./Client.py",
                "clients ping",
                "clients true"
            ]
        );
        assert_eq!(commands.files["Client.py"], "Text");
        assert!(!scenario.has_etcd() && scenario.assumed_versions().is_empty());
        let mut action = scenario.acts[0].steps[0].action.clone();
        let target =
            action.targets_mut()[0].select_among(&scenario.defaults(), &[], &commands.names());
        let named = ["server", "proxy"].map(|it| ResolvedTarget::Named(it.to_owned()));
        assert_eq!(target, ResolvedTarget::Several(named.into()));
        let again = Scenario::parse("mine", "mine.toml", &scenario.source).expect("its own text");
        assert_eq!(again.commands, scenario.commands);
    }

    #[test]
    fn mistake_is_named() {
        for (from, to, expected) in [
            ("\"server, proxy\"", "\"server-4\"", "`server-4` does not exist"),
            ("\"server, proxy\"", "\"the leader\"", "does not exist"),
            ("\"kill\", on = \"server, proxy\"", "\"audit\"", "the action `audit` is unknown"),
            ("on = \"proxy\"", "on = \"proxi\"", "the machine `proxi` is unknown"),
            ("\"proxy\", zone", "\"server-2\", zone", "is taken"),
            ("zone = \"b\"", "zone = \"c\"", "the zone `c`"),
            ("count = 3", "count = 50", "too many machines"),
            ("count = 3", "count = 3, pauses = 0.1", "needs `points`"),
            ("command = \"ping\"", "entry = \"write\"", "has no etcd"),
            ("\"Client.py\", text = \"Text\"", "\"none.py\"", "cannot read none.py"),
            ("\"Client.py\", text", "\"../up\", text", "inside the scenario's directory"),
            ("FACTOR_SYNC_MODE", "SYNC_MODE", "no step uses it"),
            ("cluster.zones", "cluster.etcd-members = 3\ncluster.zones", "world = \"etcd\""),
        ] {
            assert!(FILE.contains(from), "{from}");
            let error =
                Scenario::parse("mine", "mine.toml", &FILE.replace(from, to)).expect_err(to);
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
