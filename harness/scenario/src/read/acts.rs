//! Checks the acts of a file and their steps.

use std::collections::BTreeMap;
use std::time::Duration;

use harness_env::WallTime;

use super::file::{self, File};
use super::inventory::{Inventory, MEMBERS_MAX};
use super::limits::SERVICES_MAX;
use super::values::{Named, distinct, duration, label, time_text, within};
use super::{action, rule};
use crate::ActionKind;
use crate::error::{Problem, not_among, problem};
use crate::settings::factor::{Factor, Kind};
use crate::settings::step_time;
use crate::{
    Act, Action, Calendar, End, FaultAction, Repeat, Service, Step, Symptom, SystemKind,
    known_names, parse_duration, placeholder,
};

const DAY: Duration = Duration::from_hours(24);
/// The default of `max-duration`.
const DURATION_MAX: Duration = Duration::from_hours(1);

/// Returns the acts of a file with their steps.
pub(super) fn resolve(
    file: &File,
    calendar: &Calendar,
    factors: &Named<Factor>,
    services: &[Service],
    inventory: &Inventory,
) -> Result<Vec<Act>, Problem> {
    distinct("the act", file.act.iter().map(|act| &act.name))?;
    if file.act.is_empty() {
        return Err(problem(0..0, "missing [[act]]: a scenario needs at least one"));
    }
    let mut acts: Vec<Act> = Vec::new();
    for written in &file.act {
        let act = act(written, calendar)?;
        if acts.last().is_some_and(|before| act.starts < earliest_end(before)) {
            let message = "acts must not overlap: the previous act ends after this one begins";
            return Err(problem(written.starts.span(), message));
        }
        acts.push(act);
    }
    let names = Named::new("the act", &file.act, |act| act.name.get_ref());
    let mut known: KnownServices =
        services.iter().map(|one| (one.name.as_str(), one.replicas.is_some())).collect();
    let members_min = members_min(file, inventory.system);
    for (written, number) in file.step.iter().zip(1..) {
        let act = &mut acts[names.index(written.act.get_ref(), written.act.span())?];
        let step = step(written, number, act, calendar, factors, inventory)?;
        check_service(written, &step.action, &mut known)?;
        check_arguments(written, &step.action, members_min)?;
        if step.rule.is_none() && act.steps.last().is_some_and(|before| before.at > step.at) {
            return Err(problem(
                written.at.span(),
                "steps must be in time order: this one is earlier than the previous step in its \
                 act",
            ));
        }
        act.steps.insert(act.steps.partition_point(|before| before.at <= step.at), step);
    }
    Ok(acts)
}

/// The services so far, and whether each can be scaled.
type KnownServices<'a> = BTreeMap<&'a str, bool>;

/// Checks the service of a step, or adds it if the step deploys a new one.
fn check_service<'a>(
    file: &'a file::Step,
    action: &Action,
    known: &mut KnownServices<'a>,
) -> Result<(), Problem> {
    let fixed = file.service.as_ref().filter(|name| !placeholder::is_in(name.get_ref()));
    let Some(service) = fixed else { return Ok(()) };
    let name = service.get_ref().as_str();
    match (action, known.get(name).copied()) {
        (Action::Deploy { .. }, None) if known.len() >= SERVICES_MAX => {
            Err(problem(service.span(), format!("too many services; the limit is {SERVICES_MAX}")))
        }
        (Action::Deploy { .. }, None) => {
            known.insert(name, true);
            label(service)
        }
        (_, None) => Err(not_among(service.span(), "the service", name, known.keys().copied())),
        (Action::Scale { .. }, Some(false)) => {
            let message = format!(
                "`{name}` has a pod on every worker: give it `replicas` to make it scalable"
            );
            Err(problem(service.span(), message))
        }
        _ => Ok(()),
    }
}

/// Returns the fewest members that etcd has at any time of any run.
fn members_min(file: &File, system: SystemKind) -> u32 {
    use ActionKind::{Chaos, EtcdReplace, RemoveSilentMembers, ReplaceSilentMembers};
    let mut kinds = file.step.iter().filter_map(|step| ActionKind::named(step.action.get_ref()));
    if kinds
        .any(|it| matches!(it, EtcdReplace | RemoveSilentMembers | ReplaceSilentMembers | Chaos))
    {
        return 1;
    }
    let factor = file.factor.iter().find(|factor| factor.name.get_ref() == "members");
    let factor = factor.filter(|_| system == SystemKind::Standalone);
    let levels = factor.into_iter().flat_map(|factor| factor.levels.get_ref());
    // The level `drawn` can be one member.
    let sizes = levels.map(|level| level.get_ref().parse().unwrap_or(1));
    sizes.min().or(file.cluster.etcd_members.as_ref().map(|it| *it.get_ref())).unwrap_or(0)
}

fn earliest_end(act: &Act) -> WallTime {
    match act.end {
        End::At(end) => end,
        End::Settled { .. } => act.starts.plus(Duration::from_nanos(1)),
    }
}

pub(super) fn act(file: &file::Act, calendar: &Calendar) -> Result<Act, Problem> {
    let moment = |written: &toml::Spanned<_>, day| {
        calendar.moment(&time_text(written), day).map_err(|wrong| problem(written.span(), wrong))
    };
    let starts = moment(&file.starts, calendar.zero())?;
    let end = match (&file.ends, &file.settle_time) {
        (Some(ends), None) => {
            let end = match time_text(ends).strip_prefix('+').and_then(parse_duration) {
                Some(length) => starts.plus(length),
                None => moment(ends, starts)?,
            };
            if end <= starts {
                return Err(problem(ends.span(), "`ends` must be later than `starts`"));
            }
            if end.since(starts) > DAY {
                return Err(problem(ends.span(), "an act can last at most a day"));
            }
            if let Some(max) = &file.max_duration {
                let message =
                    "`max-duration` needs `settle-time` and cannot be combined with `ends`";
                return Err(problem(max.span(), message));
            }
            End::At(end)
        }
        (None, Some(quiet)) => {
            let limit = file.max_duration.as_ref().map_or(Ok(DURATION_MAX), duration)?;
            End::Settled { quiet: duration(quiet)?, limit }
        }
        _ => {
            let message = "an act needs either `ends` (a date and time) or `settle-time` (the time \
                           without events after which it ends)";
            return Err(problem(file.name.span(), message));
        }
    };
    let (name, doc) = (file.name.get_ref().clone(), file.doc.clone());
    Ok(Act { name, doc, starts, end, assumption: file.assumption, steps: Vec::new() })
}

fn step(
    file: &file::Step,
    number: usize,
    act: &Act,
    calendar: &Calendar,
    factors: &Named<Factor>,
    inventory: &Inventory,
) -> Result<Step, Problem> {
    label(&file.actor)?;
    let at = at(file, act, calendar)?;
    let action = action::resolve(file, factors, inventory)?;
    let rule = rule::resolve(file, &action, inventory)?;
    let repeat = if rule.is_some() { None } else { repeat(file, &action, act, at)? };
    let factor = file.factor.as_ref().map(|name| factors.find(name.get_ref(), name.span()));
    let factor = factor.transpose()?;
    let symptom = if rule.is_some() { None } else { symptom(file, factor, inventory.system)? };
    if action == Action::Report && symptom.is_none() {
        return Err(problem(file.action.span(), "`report` needs `symptom`"));
    }
    let factor = factor.map(|factor| factor.name.clone());
    let (actor, doc) = (file.actor.get_ref().clone(), file.doc.clone());
    Ok(Step { number, at, actor, action, repeat, factor, symptom, doc, rule })
}

/// Reads `every` and `times`. The faults of a step must not overlap.
fn repeat(
    file: &file::Step,
    action: &Action,
    act: &Act,
    at: Duration,
) -> Result<Option<Repeat>, Problem> {
    let (every, times) = match (&file.every, &file.times) {
        (None, None) => return Ok(None),
        (Some(every), Some(times)) => (every, times),
        (Some(every), None) => return Err(problem(every.span(), "`every` needs `times`")),
        (None, Some(times)) => return Err(problem(times.span(), "`times` needs `every`")),
    };
    let repeat = Repeat { every: duration(every)?, times: within(times, "times", 2..=10_000)? };
    let lasts = if let Action::Fault(fault) = action { fault.lasts() } else { None };
    let Some(lasts) = lasts else {
        let message = "only a fault that ends by itself can be repeated: `kill`, `drop-connections`, or \
                       one with `duration`";
        return Err(problem(every.span(), message));
    };
    if repeat.every <= lasts {
        return Err(problem(every.span(), "`every` must be longer than `duration`"));
    }
    if at + repeat.every * (repeat.times - 1) > act.lasts_at_most() {
        return Err(problem(times.span(), "the last repetition is later than the end of the act"));
    }
    Ok(Some(repeat))
}

fn at(file: &file::Step, act: &Act, calendar: &Calendar) -> Result<Duration, Problem> {
    let Some(at) = step_time::parse(calendar, act, file.at.get_ref()) else {
        let message = "expected a clock time within the act, like \"14:10:00\", or an offset from its \
             start, like \"+2m\"";
        return Err(problem(file.at.span(), message));
    };
    match act.end {
        End::At(end) if act.starts.plus(at) > end => {
            Err(problem(file.at.span(), "the step is later than the end of its act"))
        }
        End::Settled { limit, .. } if at > limit => {
            Err(problem(file.at.span(), "the step is later than the `max-duration` of its act"))
        }
        _ => Ok(at),
    }
}

fn check_arguments(file: &file::Step, action: &Action, members_min: u32) -> Result<(), Problem> {
    if let Some(replicas) = &file.replicas {
        let min = u32::from(!matches!(action, Action::Scale { .. }));
        within(replicas, "replicas", min..=100)?;
    }
    if let Some(members) = &file.members {
        let to = within(members, "members", 1..=MEMBERS_MAX)?;
        if to < members_min {
            let message = format!(
                "`etcd-grow` only adds members: etcd cannot grow from {members_min} members to {to}"
            );
            return Err(problem(members.span(), message));
        }
    }
    if let (Action::Fault(FaultAction::Chaos(length)), Some(written)) = (action, &file.within)
        && *length > DAY
    {
        return Err(problem(written.span(), "`chaos` can last at most a day"));
    }
    if let (Action::EtcdUpgrade { version }, Some(written)) = (action, &file.version) {
        let versions = known_names::levels("etcd").unwrap_or_default();
        let versions = [versions, &[crate::settings::given_programs::NEXT]].concat();
        if !versions.contains(&version.as_str()) {
            return Err(not_among(written.span(), "the etcd version", version, versions));
        }
    }
    Ok(())
}

fn symptom(
    file: &file::Step,
    factor: Option<&Factor>,
    system: SystemKind,
) -> Result<Option<Symptom>, Problem> {
    let known = Symptom::of(system).iter().copied();
    let names = known.clone().map(Symptom::name);
    let reactive = factor.is_some_and(|factor| factor.kind == Kind::Human);
    match (&file.symptom, &file.factor) {
        (Some(written), Some(_)) if !reactive => {
            let message = "`symptom` needs a `human` factor, or no factor";
            Err(problem(written.span(), message))
        }
        (Some(written), _) => {
            let found = known.clone().find(|s| s.name() == written.get_ref());
            let unknown = || not_among(written.span(), "the symptom", written.get_ref(), names);
            found.map(Some).ok_or_else(unknown)
        }
        (None, Some(factor)) if reactive => {
            let names = names.collect::<Vec<_>>().join(", ");
            let message = "a step with a `human` factor needs `symptom`";
            let help = Some(format!("allowed: {names}"));
            Err(Problem { span: factor.span(), message: message.to_owned(), help })
        }
        (None, _) => Ok(None),
    }
}
