//! The machines and members that an action applies to.

use std::fmt;

use crate::action::programs::{Programs, SERVICE};
use crate::placeholder;
use crate::settings::Settings;

/// The text that selects machines. It can contain a factor in braces, which stands for its level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target(String);

/// The meaning of a [`Target`] in one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResolvedTarget {
    /// All members, masters and workers.
    All,
    /// The machines of all members.
    AllMembers,
    /// All masters of a bank.
    AllMasters,
    /// All workers of a bank.
    AllNodes,
    /// All machines in a zone; with a bank, also masters and workers.
    Zone(String),
    /// All machines in the zone with the most members; the first such zone.
    LargestZone,
    /// One machine: its kind and its number.
    Machine(&'static str, u32),
    /// Machines of one kind with consecutive numbers.
    Machines(&'static str, u32, u32),
    /// The load balancer in front of the apiservers.
    LoadBalancer,
    /// The load balancer between the users and the workers.
    UsersLoadBalancer,
    /// The `n`th machine for members, from 1.
    Member(u32),
    /// The machines of the first `n` members that have power.
    FirstRunning(u32),
    /// The machine of the leader.
    Leader,
    /// The machine of the first member that has power and is not the leader.
    Follower,
    /// The machines of several targets.
    Several(Vec<ResolvedTarget>),
    /// One kind of program on the machines of a target.
    Programs(Programs, Box<ResolvedTarget>),
    /// A machine of a `[[machine]]` table, all of that table, or a role.
    Named(String),
    /// The program that holds the Lease `NAMESPACE/NAME`, or its machine.
    Holder(String),
    /// The worker with the most pods of a service.
    NodeOf(String),
    /// The zone with the most pods of a service.
    ZoneOf(String),
}

/// The beginning of the text of [`ResolvedTarget::Holder`].
pub(crate) const HOLDER: &str = "the holder of ";
const LOAD_BALANCER: &str = "load-balancer";
const USERS_LOAD_BALANCER: &str = "users-load-balancer";
const NODE_OF: &str = "the node that runs ";
const ZONE_OF: &str = "the zone that runs ";

impl ResolvedTarget {
    /// Returns the service of a text such as `the node that runs api`.
    pub fn followed_service(text: &str) -> Option<&str> {
        text.strip_prefix(NODE_OF).or(text.strip_prefix(ZONE_OF))
    }

    fn parse(text: &str, zones: &[String]) -> Option<Self> {
        let mut parts = text.split(',').map(|part| Self::parse_one(part.trim(), zones));
        match (parts.next()?, parts.next()) {
            (one, None) => one,
            (first, second) => {
                [first, second?].into_iter().chain(parts).collect::<Option<_>>().map(Self::Several)
            }
        }
    }

    pub(crate) fn parse_one(text: &str, zones: &[String]) -> Option<Self> {
        if let Some(lease) = text.strip_prefix(HOLDER) {
            let (namespace, name) = lease.split_once('/').unwrap_or(("kube-system", lease));
            let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-.".contains(it);
            let is_name = |text: &&str| !text.is_empty() && text.chars().all(is_allowed);
            return [namespace, name]
                .iter()
                .all(is_name)
                .then(|| Self::Holder(format!("{namespace}/{name}")));
        }
        let (what, on) =
            text.split_once(" on ").or(text.split_once(" in ")).unwrap_or((text, "all"));
        match Programs::parse(what) {
            Some(programs) => {
                Some(Self::Programs(programs, Self::parse_machines(on, zones)?.into()))
            }
            None => Self::parse_machines(text, zones),
        }
    }

    fn parse_machines(text: &str, zones: &[String]) -> Option<Self> {
        if let Some(service) = text.strip_prefix(NODE_OF) {
            return Some(ResolvedTarget::NodeOf(service.to_owned()));
        }
        if let Some(service) = text.strip_prefix(ZONE_OF) {
            return Some(ResolvedTarget::ZoneOf(service.to_owned()));
        }
        let number = |text: &str| text.parse().ok().filter(|n| (1..=20).contains(n));
        // "of the rest" is the older form.
        let suffixes = [" running members", " running member", " of the rest"];
        let count = suffixes.iter().find_map(|suffix| text.strip_suffix(suffix));
        Some(match text {
            "all" => ResolvedTarget::All,
            "all members" => ResolvedTarget::AllMembers,
            "all masters" => ResolvedTarget::AllMasters,
            "all nodes" => ResolvedTarget::AllNodes,
            "the largest zone" | "the fullest zone" => ResolvedTarget::LargestZone,
            "the leader" => ResolvedTarget::Leader,
            "a follower" => ResolvedTarget::Follower,
            LOAD_BALANCER | "api-load-balancer" => ResolvedTarget::LoadBalancer,
            USERS_LOAD_BALANCER => ResolvedTarget::UsersLoadBalancer,
            _ => match (count, text.split_once(' ')) {
                (Some(count), _) => ResolvedTarget::FirstRunning(number(count)?),
                (None, Some(("member", n))) => ResolvedTarget::Member(number(n)?),
                (None, Some(("zone", zone))) if zones.iter().any(|known| known == zone) => {
                    ResolvedTarget::Zone(zone.to_owned())
                }
                (None, Some((first, last))) => {
                    let (kind, first) = machine(first)?;
                    let (other, last) = machine(last.strip_prefix("to ")?)?;
                    (kind == other && first < last)
                        .then_some(ResolvedTarget::Machines(kind, first, last))?
                }
                (None, None) => match machine(text) {
                    Some((kind, n)) => ResolvedTarget::Machine(kind, n),
                    None => ResolvedTarget::Named(text.to_owned()),
                },
            },
        })
    }
}

/// Parses the name of a machine: its kind and its number.
fn machine(text: &str) -> Option<(&'static str, u32)> {
    let (kind, n) = text.split_once('-')?;
    let kind = ["etcd", "master", "node"].into_iter().find(|known| *known == kind)?;
    let n = n.parse::<u32>().ok().filter(|n| *n > 0)?;
    (format!("{kind}-{n}") == text).then_some((kind, n))
}

impl fmt::Display for ResolvedTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ResolvedTarget::All => f.write_str("all"),
            ResolvedTarget::AllMembers => f.write_str("all members"),
            ResolvedTarget::AllMasters => f.write_str("all masters"),
            ResolvedTarget::AllNodes => f.write_str("all nodes"),
            ResolvedTarget::Zone(zone) => write!(f, "zone {zone}"),
            ResolvedTarget::LargestZone => f.write_str("the largest zone"),
            ResolvedTarget::Machine(kind, n) => write!(f, "{kind}-{n}"),
            ResolvedTarget::Machines(kind, first, last) => {
                write!(f, "{kind}-{first} to {kind}-{last}")
            }
            ResolvedTarget::Named(name) => f.write_str(name),
            ResolvedTarget::Holder(lease) => write!(f, "{HOLDER}{lease}"),
            ResolvedTarget::NodeOf(service) => write!(f, "{NODE_OF}{service}"),
            ResolvedTarget::ZoneOf(service) => write!(f, "{ZONE_OF}{service}"),
            ResolvedTarget::LoadBalancer => f.write_str(LOAD_BALANCER),
            ResolvedTarget::UsersLoadBalancer => f.write_str(USERS_LOAD_BALANCER),
            ResolvedTarget::Member(n) => write!(f, "member {n}"),
            ResolvedTarget::FirstRunning(1) => f.write_str("1 running member"),
            ResolvedTarget::FirstRunning(n) => write!(f, "{n} running members"),
            ResolvedTarget::Leader => f.write_str("the leader"),
            ResolvedTarget::Follower => f.write_str("a follower"),
            ResolvedTarget::Programs(programs, on) if **on == ResolvedTarget::All => {
                programs.fmt(f)
            }
            ResolvedTarget::Programs(programs, on) => write!(f, "{programs} on {on}"),
            ResolvedTarget::Several(targets) => {
                let targets: Vec<_> = targets.iter().map(ToString::to_string).collect();
                f.write_str(&targets.join(", "))
            }
        }
    }
}

impl From<ResolvedTarget> for Target {
    fn from(target: ResolvedTarget) -> Self {
        Target(target.to_string())
    }
}

impl Target {
    /// Returns the target with this text, which the caller checks.
    pub(crate) fn unchecked(text: String) -> Self {
        Target(text)
    }

    /// Returns the meaning of the target in a run with `settings`. That of a rule selects nothing while it
    /// has placeholders.
    pub fn select(&self, settings: &Settings, zones: &[String]) -> ResolvedTarget {
        if placeholder::is_in(&self.0) {
            return ResolvedTarget::Several(Vec::new());
        }
        let text = match self.factor() {
            None => self.0.clone(),
            Some(name) => with_level(&self.0, name, settings.level(name)),
        };
        ResolvedTarget::parse(&text, zones).expect("every level was checked")
    }

    /// As [`Target::select`], in a scenario in which these words are the names of machines.
    pub fn select_among(
        &self,
        settings: &Settings,
        zones: &[String],
        named: &[String],
    ) -> ResolvedTarget {
        if named.is_empty() {
            return self.select(settings, zones);
        }
        let level = |name| with_level(&self.0, name, settings.level(name));
        let text = self.factor().map_or_else(|| self.0.clone(), level);
        let part = |text: &str| match named.iter().find(|name| *name == text.trim()) {
            Some(name) => ResolvedTarget::Named(name.clone()),
            None => Target(text.to_owned()).select(settings, zones),
        };
        match <[_; 1]>::try_from(Vec::from_iter(text.split(',').map(part))) {
            Ok([one]) => one,
            Err(several) => ResolvedTarget::Several(several),
        }
    }

    /// Replaces the placeholders.
    pub(crate) fn bind(
        &mut self,
        scenario: &crate::Scenario,
        value: &mut dyn FnMut(&str) -> Result<String, String>,
    ) -> Result<(), String> {
        if placeholder::is_in(&self.0) {
            let text = placeholder::fill(&self.0, value)?;
            let named = scenario.commands.names();
            if text.split(',').all(|part| named.iter().any(|name| name == part.trim())) {
                self.0 = text;
                return Ok(());
            }
            let target = ResolvedTarget::parse(&text, &scenario.cluster.zones);
            let target = target.filter(|_| !text.contains(['{', '$']));
            *self = target.ok_or_else(|| format!("the target `{text}` does not exist"))?.into();
        }
        Ok(())
    }

    /// Replaces the service names in the text of a target.
    pub(crate) fn rename_services(text: &str, new_name: &dyn Fn(&str) -> Option<String>) -> String {
        let mut renamed = String::new();
        for part in text.split_inclusive([' ', ',']) {
            let word = part.trim_end_matches([' ', ',']);
            let is_name = [SERVICE, NODE_OF, ZONE_OF].iter().any(|start| renamed.ends_with(start));
            renamed += &is_name.then(|| new_name(word)).flatten().unwrap_or(word.to_owned());
            renamed += &part[word.len()..];
        }
        renamed
    }

    /// Returns the factor in the text.
    pub fn factor(&self) -> Option<&str> {
        let (_, rest) = self.0.split_once('{').filter(|_| !placeholder::is_in(&self.0))?;
        rest.split_once('}').map(|(name, _)| name)
    }

    /// Returns it as it is written.
    pub fn text(&self) -> &str {
        &self.0
    }
}

pub(crate) fn with_level(text: &str, factor: &str, level: &str) -> String {
    text.replace(&format!("{{{factor}}}"), level)
}
