//! Reads the action of a step.

use std::time::Duration;

use super::arguments::Arguments;
use super::commands::shell_text;
use super::declared::file_pattern;
use super::file;
use super::inventory::Inventory;
use super::keys;
use super::values::{self, Named, duration};
use crate::ActionKind;
use crate::error::{Problem, not_among, problem};
use crate::platform::{ControlPlane, Keys, Profile, Schema, Webhook};
use crate::{
    Action, ChangeAction, EtcdctlAction, Factor, FaultAction, LossRate, ObjectAction,
    ResolvedTarget, known_names,
};

/// The time for which an upgrade takes each machine away, unless the step has `duration`.
const REPLACEMENT_TIME: Duration = Duration::from_secs(60);

/// Returns the action of a step. The system of the scenario must have it.
pub(super) fn resolve(
    step: &file::Step,
    factors: &Named<Factor>,
    inventory: &Inventory,
) -> Result<Action, Problem> {
    let written = step.action.get_ref().as_str();
    let Some(kind) = ActionKind::named(written).filter(|kind| inventory.allows(*kind)) else {
        if written == "slow-clock" {
            let message = "`slow-clock` is available only in operator tests; `clock-skew` sets a clock \
                 forward";
            return Err(problem(step.action.span(), message));
        }
        let names =
            ActionKind::ALL.iter().filter(|it| inventory.allows(**it)).map(|it| it.keyword());
        return Err(not_among(step.action.span(), "the action", written, names));
    };
    let action = action(kind, &Arguments { step, factors, inventory })?;
    match step.given().find(|(key, _)| !kind.keys().contains(&key.as_str())) {
        Some((key, span)) if key == "duration" && kind == ActionKind::PowerOff => Err(problem(
            span,
            format!("`{written}` takes no `duration`: end it with a later `power-on` step"),
        )),
        Some((key, span)) => Err(problem(span, format!("`{written}` takes no `{key}`"))),
        None => Ok(action),
    }
}

fn action(kind: ActionKind, args: &Arguments) -> Result<Action, Problem> {
    use Action::{Change, Etcdctl, Fault};
    use ActionKind as Kind;

    let step = args.step;
    let service = || args.text("service", &step.service);
    let version = || args.text("version", &step.version);
    let on = || args.target("on", &step.on);
    let member = || args.target("member", &step.member);
    let from = || args.path_end("from", &step.from);
    let to = || args.path_end("to", &step.to);
    let amount = || args.duration("amount", &step.amount);
    let within = || args.duration("within", &step.within);
    let length = || args.duration("duration", &step.duration);
    let lasting = || step.duration.as_ref().map(duration).transpose();
    let each = || step.duration.as_ref().map_or(Ok(REPLACEMENT_TIME), duration);
    let files = || file_pattern(args.required("file", &step.file)?);
    let is_set = |flag: &Option<toml::Spanned<bool>>| flag.as_ref().is_some_and(|it| *it.get_ref());
    Ok(match kind {
        Kind::Deploy => Action::Deploy {
            service: service()?,
            version: version()?,
            replicas: step.replicas.as_ref().map_or(2, |n| *n.get_ref()),
        },
        Kind::Rollback => Action::Rollback { service: service()? },
        Kind::Scale => Action::Scale {
            service: service()?,
            replicas: *args.required("replicas", &step.replicas)?.get_ref(),
        },
        Kind::RestartMesh if args.inventory.manifests.is_given => {
            return Err(problem(step.action.span(), "a cluster with `manifests` has no mesh"));
        }
        Kind::RestartMesh => Action::RestartMesh { within: within()? },
        Kind::RestartApiservers => Action::RestartApiservers,
        Kind::Report => Action::Report,
        Kind::DeleteEmptyServices => Action::DeleteEmptyServices,
        Kind::EtcdUpgrade => Action::EtcdUpgrade { version: version()? },
        Kind::EtcdGrow => {
            Action::EtcdGrow { members: *args.required("members", &step.members)?.get_ref() }
        }
        Kind::EtcdRollingRestart => Action::EtcdRollingRestart,

        Kind::PowerOff => Fault(FaultAction::PowerOff(on()?)),
        Kind::PowerOn => Fault(FaultAction::PowerOn(on()?)),
        Kind::Kill => Fault(FaultAction::Kill(args.programs()?)),
        Kind::Pause => Fault(FaultAction::Pause(args.programs()?, length()?)),
        Kind::Partition => {
            Fault(FaultAction::Partition(from()?, to()?, is_set(&step.one_way), lasting()?))
        }
        Kind::SlowLink => Fault(FaultAction::SlowLink(from()?, to()?, amount()?, lasting()?)),
        Kind::PacketLoss => {
            let rate = loss_rate(args)?;
            Fault(FaultAction::PacketLoss(from()?, to()?, rate, lasting()?))
        }
        Kind::DropConnections => Fault(FaultAction::DropConnections(from()?, to()?)),
        Kind::SlowDisk => Fault(FaultAction::SlowDisk(on()?, amount()?, lasting()?)),
        Kind::DiskFull => Fault(FaultAction::DiskFull(on()?, lasting()?)),
        Kind::DiskError => Fault(FaultAction::DiskError(on()?, lasting()?)),
        Kind::ClockSkew => Fault(FaultAction::ClockSkew(on()?, amount()?, lasting()?)),
        Kind::Trap => {
            let function = step.function.as_ref().map(|it| it.get_ref().clone());
            let point = match (&step.point, &function) {
                (None, Some(_)) => 1,
                (point, _) => {
                    super::values::within(args.required("point", point)?, "point", 1..=1_000_000)?
                }
            };
            Fault(FaultAction::Trap(on()?, function, point))
        }
        Kind::PullError => {
            let on = if step.on.is_some() { on()? } else { ResolvedTarget::AllNodes.into() };
            let image = step.image.as_ref().map_or("*", |pattern| pattern.get_ref());
            Fault(FaultAction::PullError(on, image.to_owned(), lasting()?))
        }
        Kind::Command => {
            let command = args.required("command", &step.command)?;
            if let Some(duration) = step.duration.as_ref().filter(|_| step.undo.is_none()) {
                return Err(problem(duration.span(), "a command with `duration` needs `undo`"));
            }
            let undo = step.undo.as_ref().map(shell_text).transpose()?;
            Fault(FaultAction::Command(on()?, shell_text(command)?, undo, lasting()?))
        }
        Kind::FlipBit => Fault(FaultAction::FlipBit(on()?, files()?)),
        Kind::TruncateFile => Fault(FaultAction::TruncateFile(on()?, files()?)),
        Kind::Heal => Fault(FaultAction::Heal),
        Kind::Chaos => Fault(FaultAction::Chaos(within()?)),

        Kind::Configure => Change(ChangeAction::Configure(service()?, set::<Profile>(args)?)),
        Kind::ConfigureControlPlane => {
            Change(ChangeAction::ConfigureControlPlane(set::<ControlPlane>(args)?))
        }
        Kind::Remove => Change(ChangeAction::Remove(service()?)),
        Kind::InstallWebhook if step.set.is_none() => {
            Change(ChangeAction::InstallWebhook(service()?, Keys::new()))
        }
        Kind::InstallWebhook => {
            Change(ChangeAction::InstallWebhook(service()?, set::<Webhook>(args)?))
        }
        Kind::RemoveWebhook => Change(ChangeAction::RemoveWebhook(service()?)),
        Kind::Drain => Change(ChangeAction::Drain(on()?)),
        Kind::Uncordon => Change(ChangeAction::Uncordon(on()?)),
        Kind::UpgradeMasters => Change(ChangeAction::UpgradeMasters(release(args)?, each()?)),
        Kind::UpgradeNodes => Change(ChangeAction::UpgradeNodes(release(args)?, each()?)),
        Kind::EtcdDefrag => Change(ChangeAction::EtcdDefrag),
        Kind::Surge => {
            let rate =
                values::within(args.required("rate", &step.rate)?, "rate", 0.001..=10_000.0)?;
            Change(ChangeAction::Surge {
                journey: args.text("journey", &step.journey)?,
                millirate: (rate * 1e3).round() as u32,
                duration: length()?,
            })
        }

        Kind::Apply => Action::Object(ObjectAction::Apply(args.manifest()?)),
        Kind::Release if !args.inventory.manifests.is_given => {
            return Err(problem(step.action.span(), "`release` needs the `manifests` key"));
        }
        Kind::Release => Action::Object(ObjectAction::Release(args.manifest()?)),
        Kind::Patch => Action::Object(args.patch()?),
        Kind::Delete => Action::Object(args.deletion()?),

        Kind::EtcdReplace => Etcdctl(EtcdctlAction::Replace(on()?)),
        Kind::RemoveSilentMembers => Etcdctl(EtcdctlAction::RemoveUnresponsive(false)),
        Kind::ReplaceSilentMembers => Etcdctl(EtcdctlAction::RemoveUnresponsive(true)),
        Kind::Put => Etcdctl(EtcdctlAction::Put(member()?)),
        Kind::Get => Etcdctl(EtcdctlAction::Get(member()?, is_set(&step.serializable))),
        Kind::Audit => Etcdctl(EtcdctlAction::Audit),
    })
}

/// Reads a percentage: `30%` or `0.5%`.
fn loss_rate(args: &Arguments) -> Result<LossRate, Problem> {
    let written = args.required("amount", &args.step.amount)?;
    let percent = written.get_ref().strip_suffix('%').and_then(|it| it.trim().parse().ok());
    percent.and_then(LossRate::of_percent).ok_or_else(|| {
        problem(written.span(), "expected a percentage above \"0%\", at most \"90%\"")
    })
}

fn set<S: Schema>(args: &Arguments) -> Result<Keys, Problem> {
    let written = args.required("set", &args.step.set)?;
    let keys = keys::read::<S>(written.get_ref())?;
    match ["role", "deployed", "books"].into_iter().find(|key| keys.contains_key(*key)) {
        Some(key) => {
            Err(problem(written.get_ref()[key].span(), format!("no step can change `{key}`")))
        }
        None if keys.is_empty() => Err(problem(written.span(), "`set` needs at least one key")),
        None => Ok(keys),
    }
}

fn release(args: &Arguments) -> Result<Option<String>, Problem> {
    let Some(written) = &args.step.version else { return Ok(None) };
    let (version, known) =
        (written.get_ref(), known_names::levels("kubernetes").unwrap_or_default());
    match known.contains(&version.as_str()) {
        true => Ok(Some(version.clone())),
        false => Err(not_among(written.span(), "the Kubernetes version", version, known.to_vec())),
    }
}

#[cfg(test)]
mod tests {
    use toml::{Table, Value, toml};

    use super::*;
    use crate::SystemKind;

    /// Returns a step with all keys of its kind. No two keys have the same value.
    fn step(kind: ActionKind) -> Table {
        let mut values = toml! {
            service = "shop" version = "1.35" replicas = 3 members = 5 within = "10s"
            on = "member 1" from = "member 2" to = "member 3" member = "the leader"
            function = "a.F" point = 7 command = "Stop" undo = "Start" file = "*.Log"
            one-way = true serializable = true amount = "20s" duration = "30s"
            journey = "browse" rate = 2.5 set = { start-time = "5s" }
            object = "pods" namespace = "n" selector = "app=a" patch = "spec: {}" image = "a:*"
        };
        match kind {
            ActionKind::PacketLoss => values.extend(toml! { amount = "0.5%" }),
            ActionKind::InstallWebhook => values.extend(toml! { set = { timeout = "5s" } }),
            _ => {}
        }
        values.retain(|key, _| kind.keys().contains(&key));
        values.insert("action".to_owned(), Value::from(kind.keyword()));
        values
    }

    #[test]
    fn every_action_is_written_as_it_was_read() {
        for system in [SystemKind::Kubernetes, SystemKind::Standalone] {
            let inventory = Inventory {
                system,
                zones: Vec::new(),
                machines: vec![("etcd", 3), ("node", 3)],
                has_etcd: true,
                named: Vec::new(),
                services: Default::default(),
                journeys: Vec::new(),
                manifests: Default::default(),
                checked: Default::default(),
            };
            // A manifest is read with its file.
            let kinds = ActionKind::ALL
                .iter()
                .copied()
                .filter(|kind| ![ActionKind::Apply, ActionKind::Release].contains(kind));
            for kind in kinds.filter(|kind| kind.is_in(system)) {
                let text = format!("act = 'a'\nat = '+0s'\nactor = 'b'\n{}", step(kind));
                let written = toml::from_str(&text).expect("the keys of a step");
                let action = resolve(&written, &Named::factors(&[]), &inventory);
                let action = action.unwrap_or_else(|wrong| panic!("{text}{}", wrong.message));
                assert_eq!(action.to_table(), step(kind));

                let with = |key: &str, value: Option<Value>| {
                    let mut keys = step(kind);
                    keys.remove(key);
                    keys.extend(value.map(|value| (key.to_owned(), value)));
                    let text = format!("act = 'a'\nat = '+0s'\nactor = 'b'\n{keys}");
                    let written = toml::from_str(&text).expect("the keys of a step");
                    resolve(&written, &Named::factors(&[]), &inventory).ok()
                };
                for name in kind.names() {
                    assert_eq!(with("action", Some(name.into())).as_ref(), Some(&action));
                }
                // `delete` needs one of two keys.
                for (key, default) in kind.arguments().filter(|_| kind != ActionKind::Delete) {
                    if key == "undo" {
                        assert_eq!(with(key, None), None, "`duration` needs it");
                        continue;
                    }
                    assert_eq!(with(key, None).is_some(), default.is_some(), "{kind:?}: {key}");
                    if let Some(text) = default.filter(|text| !text.is_empty()) {
                        let value = text.parse().map_or(text.into(), Value::Integer);
                        assert_eq!(with(key, Some(value)), with(key, None), "{kind:?}: {key}");
                    }
                }
            }
        }
    }
}
