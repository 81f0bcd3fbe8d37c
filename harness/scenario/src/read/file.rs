//! The keys of a scenario file, with the positions of values that a later check can reject.
//!
//! Every table rejects unknown keys. An `alias` is the older name of a key, which stays valid.
//! The doc comments of the keys are for users: [`reference`](crate::reference) puts them into the manual.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::LazyLock;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::json;
use toml::{Spanned, Value};

use super::client::KINDS;
use super::commands::{COMMAND, WrittenCheck, WrittenFile, WrittenMachine};
use super::declared::{WrittenFault, WrittenRole};
use super::resolve::{BANK_ENTRIES, ETCD_ENTRIES, PHASES, WORLDS};
use super::schema::{self, implied, optional_keys};
use super::texts::Text;
use crate::platform::{ControlPlane, Nodes, Profile, Schema, Users};
use crate::reference::{one_of, text_or_list};
use crate::settings::factor::Kind;
use crate::tables;

/// A table whose keys a [`Schema`] checks.
pub type WrittenKeys = BTreeMap<Spanned<String>, Spanned<Value>>;

tables! {
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct File {
        /// The file format version. Default: 1. Newer formats are rejected.
        #[serde(rename = "format")]
        pub _format: Option<u32>,
        /// A scenario or fragment [to build on](outages/scenarios.md#include-variants-and-shared-parts): a built-in name
        /// such as `bank`, a path, or a list of them.
        #[serde(rename = "include")]
        pub _include: Option<Value> => text_or_list(),
        /// [YAML files](outages/manifests.md#the-key-manifests) to apply at startup.
        pub manifests: Option<Spanned<WrittenManifest>>,
        /// Whether braces in [manifests](outages/manifests.md#the-key-manifests) stay as they are,
        /// even around the name of a factor or number. Default: `false`.
        #[serde(default)]
        pub literal_manifests: bool,
        /// The default `--budget` of `anatomy interactions`.
        pub pair_budget: Option<u32>,
        /// Regressions that [do not fail the pull-request check](outages/interactions.md#accept-a-regression).
        #[serde(default)]
        pub accept: Vec<super::acceptances::Accept>,
        /// What is remarkable about the files of the manifests.
        #[serde(skip)]
        pub file_warnings: Vec<String>,
        /// The incident and its date, in one line.
        pub title: String,
        /// A paragraph for `anatomy list`.
        #[serde(default)]
        pub summary: String,
        /// The origin for relative times. Its UTC offset (default 0) sets the time zone for the
        /// file and the output.
        #[serde(alias = "zero")]
        pub time_zero: Spanned<Value>,
        /// The default seed; 0 if unset.
        #[serde(default)]
        pub seed: u64,
        /// `kubernetes` (the default; also `bank`) for a cluster with services, `etcd` for [only etcd and its
        /// clients](outages/scenarios.md#scenarios-with-only-etcd), or `machines` for [only real
        /// programs](real-programs/tutorial.md).
        pub world: Option<Spanned<String>> => one_of(WORLDS),
        /// The initial machines. Required, except with `world = "machines"`.
        pub cluster: Cluster => implied(json!({})),
        /// Worker capacity and repair.
        pub nodes: Option<Spanned<WrittenKeys>> => optional_keys::<Nodes>(),
        /// API request costs, and apiserver and etcd limits.
        pub control_plane: Option<Spanned<WrittenKeys>> => optional_keys::<ControlPlane>(),
        /// Retries by users.
        pub users: Option<Spanned<WrittenKeys>> => optional_keys::<Users>(),
        /// Versions that are fixed across runs.
        #[serde(default)]
        pub versions: BTreeMap<Spanned<String>, Spanned<String>> => schema::versions(),
        /// The users and their requests.
        #[serde(default)]
        pub workload: Workload,
        /// The cluster's services.
        #[serde(default)]
        pub service: Vec<Service>,
        /// Clients whose operations are checked.
        #[serde(default)]
        pub client: Vec<Client>,
        /// Machines with real programs.
        #[serde(default)]
        pub machine: Vec<WrittenMachine>,
        /// Commands that check a real system after the faults.
        #[serde(default)]
        pub check: Vec<WrittenCheck>,
        /// If `true`, a run passes even if it is
        /// [inconclusive](real-programs/reference.md#inconclusive-runs). Default: `false`.
        #[serde(default)]
        pub allow_inconclusive: bool,
        /// Text files on the machines' disks.
        #[serde(default)]
        pub file: Vec<WrittenFile>,
        /// Targets that a command selects, such as the leader of a real system.
        #[serde(default)]
        pub role: Vec<WrittenRole>,
        /// Custom faults that `anatomy fuzz` can inject into a real system.
        #[serde(default)]
        pub fault: Vec<WrittenFault>,
        /// The simulated time windows.
        #[serde(default)]
        pub act: Vec<Act>,
        /// Actions and faults at fixed times.
        #[serde(default)]
        pub step: Vec<Step> => schema::steps(),
        /// Actions and faults that run whenever a condition is true.
        #[serde(default)]
        pub rule: Vec<Step> => schema::rules(),
        /// Real binaries for the manifests' images.
        #[serde(default)]
        pub image: Vec<Image>,
        /// Conditions that can differ between runs.
        #[serde(default)]
        pub factor: Vec<Factor>,
        /// Forbidden combinations of levels.
        #[serde(default)]
        pub constraint: Vec<Constraint>,
        /// Quantities that can differ between runs.
        #[serde(default)]
        pub number: Vec<Number>,
        /// The root causes that the author names.
        #[serde(default)]
        pub cause: Vec<super::causes::Cause>,
        /// The stages of the recorded incident.
        #[serde(default)]
        pub phase: Vec<Phase>,
        /// Individual events in the recorded incident.
        #[serde(default)]
        pub reference: Vec<Reference>,
        /// A random event that the outage needs.
        #[serde(alias = "lottery")]
        pub rare_event: Option<RareEvent>,
        /// The factors and numbers that stood in braces.
        #[serde(skip)]
        pub parameters: BTreeSet<String>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Cluster {
        /// The failure domains. Machines are assigned to them round-robin. Required, except with
        /// `world = "machines"`.
        pub zones: Spanned<Vec<Spanned<String>>> => implied(json!({})),
        /// The services' namespace. Required with Kubernetes.
        pub namespace: Option<Spanned<String>>,
        /// What installs the manifests and each [release](outages/manifests.md#releases): `kubectl` (the default) or `helm`.
        pub deploy_tool: Option<Spanned<String>>,
        /// The number of etcd members, 1 to 9. Required, except with `world = "machines"`.
        pub etcd_members: Option<Spanned<u32>>,
        /// The functions in which real etcd members [can be stopped](real-programs/reference.md#points-and-traps).
        pub points: Option<Spanned<Vec<String>>>,
        /// The probability that a thread pauses at each of the `points`.
        pub pauses: Option<Spanned<f64>>,
        /// The number of masters, each with an apiserver, 1 to 9. Required with Kubernetes.
        pub apiservers: Option<Spanned<u32>>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Image {
        /// The image's last path component without the tag, or a full image reference with `*`
        /// wildcards.
        pub name: Spanned<String>,
        /// A binary, directory or image archive, followed by arguments. The path is relative to the
        /// scenario file.
        pub command: Spanned<String>,
        /// The folder to which `command` is relative, if it is not that of the scenario file.
        #[serde(default)]
        pub directory: PathBuf,
        /// If `true`, its programs may survive [the crash of a subprocess or a thread](real-programs/reference.md#crashes).
        #[serde(default)]
        pub allow_worker_crashes: bool,
    }
}

/// One path or text of a manifest, or a list of them.
#[derive(Debug, Default)]
pub struct WrittenManifest {
    /// A single value has no position of its own, so its entry has an empty one.
    pub entries: Vec<Spanned<String>>,
    /// What the entries stand for, once they are read.
    pub texts: Vec<Text>,
}

impl<'de> Deserialize<'de> for WrittenManifest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WrittenManifest::default())
    }
}

impl<'de> Visitor<'de> for WrittenManifest {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a path, an inline manifest, or a list of them")
    }

    fn visit_str<E: Error>(mut self, text: &str) -> Result<Self, E> {
        self.entries.push(Spanned::new(0..0, text.to_owned()));
        Ok(self)
    }

    fn visit_seq<S: SeqAccess<'de>>(mut self, mut list: S) -> Result<Self, S::Error> {
        while let Some(entry) = list.next_element()? {
            self.entries.push(entry);
        }
        Ok(self)
    }
}

tables! {
    #[derive(Debug, Default, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Workload {
        /// How long a user waits for a response. Required, unless an included file sets it.
        pub patience: Option<Spanned<String>>,
        /// The kinds of user requests.
        #[serde(default)]
        pub journey: Vec<Journey>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Journey {
        /// The name of the journey.
        pub name: Spanned<String>,
        /// A description.
        #[serde(default)]
        pub doc: String,
        /// The source of the requests: `app` (customers), `data-centre` (card payments),
        /// `health-check` (an external monitor), [a Kubernetes API
        /// client](outages/capacity-and-load.md#journeys), or [an etcd
        /// client](outages/scenarios.md#scenarios-with-only-etcd). Required, except with `command`.
        pub entry: Spanned<String> =>
            implied(one_of(BANK_ENTRIES.iter().chain(&ETCD_ENTRIES).map(|it| it.0))),
        /// Instead of `entry`: one request by a [real program](real-programs/tutorial.md), which
        /// must exit with status 0 within the workload's `patience`.
        pub command: Option<Spanned<String>>,
        /// The machine that runs `command`. Default: `clients`.
        pub on: Option<Spanned<String>>,
        /// The services, in order. Each calls the next one through the mesh.
        pub path: Option<Spanned<Vec<Spanned<String>>>>,
        /// The request URL for [real programs](outages/real-proxies.md#the-request). Default:
        /// derived from the next service's Ingress.
        pub url: Option<Spanned<String>>,
        /// The HTTP method for real programs: `GET`, `POST` (the default), `PUT`, `PATCH` or
        /// `DELETE`.
        pub method: Option<Spanned<String>>,
        /// Requests per second (a Poisson process), 0.001 to 10,000.
        pub rate: Spanned<f64>,
        /// The expected success ratio, 0 to 1.
        pub objective: Spanned<f64>,
        /// Responses slower than this count as failures.
        pub latency: Option<Spanned<String>>,
        /// Whether a failure of this journey alone is an outage. Default: `false`.
        #[serde(default)]
        pub critical: bool,
        /// `false` if the journey can succeed without the mesh, so that the severity `total`
        /// ignores it. Default: `true`.
        pub mesh: Option<Spanned<bool>>,
        /// Replaces `mesh` in etcd-only scenarios: `false` if the journey can succeed without a
        /// quorum.
        pub quorum: Option<Spanned<bool>>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Client {
        /// The clients' [operations](outages/scenarios.md#checked-clients). Required, except with
        /// `command`.
        pub kind: Spanned<String> => implied(one_of(KINDS.iter().map(|it| it.0).chain([COMMAND]))),
        /// The number of clients, 1 to 50. Required with `kind`. With `command`, the default is 1,
        /// and the limit is 50 per scenario.
        pub count: Spanned<u32> => implied(json!({})),
        /// The mean time between a client's operations. Required with `kind`.
        pub pause: Spanned<String> => implied(json!({})),
        /// Instead of `kind`: a real program that starts with the first act and can [print
        /// operations](real-programs/reference.md#operations).
        pub command: Option<Spanned<String>>,
        /// The machine that runs `command`. Default: `clients`.
        pub on: Option<Spanned<String>>,
        /// The functions in which a Go program [can be stopped](real-programs/reference.md#points-and-traps).
        pub points: Option<Spanned<Vec<String>>>,
        /// The probability that a thread pauses at each of the `points`.
        pub pauses: Option<Spanned<f64>>,
    }
}

#[derive(Debug)]
pub struct Service {
    pub name: Spanned<String>,
    pub replicas: Option<Spanned<u32>>,
    /// All other keys.
    pub keys: WrittenKeys,
}

// `#[serde(flatten)]` would lose the positions.
impl<'de> Deserialize<'de> for Service {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ServiceVisitor)
    }
}

/// A known key of a service.
struct ServiceKey(Spanned<String>);

impl<'de> Deserialize<'de> for ServiceKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        static KEYS: LazyLock<Vec<&str>> =
            LazyLock::new(|| [&["name", "replicas"], Profile::KEYS].concat());
        let key = Spanned::<String>::deserialize(deserializer)?;
        match KEYS.contains(&key.get_ref().as_str()) {
            true => Ok(ServiceKey(key)),
            false => Err(Error::unknown_field(key.get_ref(), &KEYS)),
        }
    }
}

struct ServiceVisitor;

impl<'de> Visitor<'de> for ServiceVisitor {
    type Value = Service;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a service table")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Service, M::Error> {
        let (mut name, mut replicas, mut keys) = (None, None, WrittenKeys::new());
        while let Some(ServiceKey(key)) = map.next_key()? {
            match key.get_ref().as_str() {
                "name" => name = Some(map.next_value()?),
                "replicas" => replicas = Some(map.next_value()?),
                _ => _ = keys.insert(key, map.next_value()?),
            }
        }
        Ok(Service { name: name.ok_or_else(|| Error::missing_field("name"))?, replicas, keys })
    }
}

tables! {
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Act {
        /// The name of the act. `--until NAME` stops the run after it.
        pub name: Spanned<String>,
        /// A description.
        #[serde(default)]
        pub doc: String,
        /// The start: a date and time, or a clock time on the day of `time-zero`.
        pub starts: Spanned<Value>,
        /// The end: a date and time, a clock time on the day of `starts`, or a length such as
        /// `"+20m"`. An act lasts at most a day.
        pub ends: Option<Spanned<Value>>,
        /// Instead of `ends`: end the act once all steps are done and no event has occurred for
        /// this long.
        #[serde(alias = "quiet")]
        pub settle_time: Option<Spanned<String>>,
        /// With `settle-time`: the act's maximum length. Default: one hour.
        #[serde(alias = "limit")]
        pub max_duration: Option<Spanned<String>>,
        /// `true` if no source documents the act.
        #[serde(default)]
        pub assumption: bool,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Step {
        /// The name of the step's act.
        pub act: Spanned<String>,
        /// A clock time in the act (which can cross midnight), a date and time, or an offset from
        /// the act's start, such as `"+2m"`.
        pub at: Spanned<String>,
        /// Who executes the step. Any name, such as `on-call`.
        pub actor: Spanned<String>,
        /// An [action](outages/scenarios.md#actions) or a [fault](outages/scenarios.md#faults),
        /// with its arguments as additional keys.
        #[serde(alias = "do")]
        pub action: Spanned<String> => schema::actions(),
        /// The name of a service.
        pub service: Option<Spanned<String>>,
        /// The version to deploy, or to upgrade to.
        pub version: Option<Spanned<String>>,
        /// The number of pods, 0 to 100.
        pub replicas: Option<Spanned<u32>>,
        /// The number of etcd members, 1 to 9.
        pub members: Option<Spanned<u32>>,
        /// The time over which the action is spread.
        pub within: Option<Spanned<String>>,
        /// The [target](outages/scenarios.md#targets) of the action, such as `zone a` or `the leader`.
        pub on: Option<Spanned<String>>,
        /// The target at one end of the affected links.
        pub from: Option<Spanned<String>>,
        /// The target at the other end of the affected links.
        pub to: Option<Spanned<String>>,
        /// Whether a partition drops only the packets that `from` sends.
        pub one_way: Option<Spanned<bool>>,
        /// The time to add, or a percentage for `packet-loss`.
        #[serde(alias = "by")]
        pub amount: Option<Spanned<String>>,
        /// How long the action lasts.
        #[serde(alias = "lasts")]
        pub duration: Option<Spanned<String>>,
        /// The target that selects an etcd member.
        #[serde(alias = "through")]
        pub member: Option<Spanned<String>>,
        /// Whether the member responds from local data, without a quorum.
        pub serializable: Option<Spanned<bool>>,
        /// The Go function in which the thread stops.
        pub function: Option<Spanned<String>>,
        /// The point at which the thread stops, counting from 1.
        pub point: Option<Spanned<u32>>,
        /// A command for `sh`.
        pub command: Option<Spanned<String>>,
        /// A command that undoes the `command` when the fault ends.
        pub undo: Option<Spanned<String>>,
        /// A path under `/data`, with `*` wildcards.
        pub file: Option<Spanned<String>>,
        /// The keys to change, with their new values.
        pub set: Option<Spanned<WrittenKeys>>,
        /// The name of a journey.
        pub journey: Option<Spanned<String>>,
        /// The additional requests per second, 0.001 to 10,000.
        pub rate: Option<Spanned<f64>>,
        /// A path, an inline manifest, or a list of them.
        pub manifest: Option<Spanned<WrittenManifest>>,
        /// A resource, or one object such as `deployment/web`.
        pub object: Option<Spanned<String>>,
        /// The namespace of the objects.
        pub namespace: Option<Spanned<String>>,
        /// A label selector for the objects.
        pub selector: Option<Spanned<String>>,
        /// YAML to merge into the objects, or a list of JSON patch operations.
        pub patch: Option<Spanned<String>>,
        /// An image pattern, with `*` wildcards.
        pub image: Option<Spanned<String>>,
        /// An expression that returns a list or map. The rule applies to each item separately.
        pub for_each: Option<Spanned<String>>,
        /// The condition, an expression in [CEL](https://cel.dev) over the [variables](outages/rules.md#variables).
        pub when: Option<Spanned<String>>,
        /// How long `when` must stay true before the rule acts. Default: `0s`.
        #[serde(rename = "for")]
        pub delay: Option<Spanned<String>>,
        /// A condition that ends the [activation](outages/rules.md#activations) and its fault.
        pub until: Option<Spanned<String>>,
        /// Whether the rule also acts while the cluster starts, before the first act. Default:
        /// `false`.
        pub warm_up: Option<Spanned<bool>>,
        /// The interval at which a fault is [repeated](outages/scenarios.md#ending-and-repeating-faults).
        pub every: Option<Spanned<String>>,
        /// With `every`: how many times the fault occurs.
        pub times: Option<Spanned<u32>>,
        /// The [factor](outages/scenarios.md#factor-conditions-that-can-differ-between-runs) that decides whether the step
        /// runs.
        pub factor: Option<Spanned<String>>,
        /// The [symptom](outages/scenarios.md#symptoms) that responders must observe for the step
        /// to run. Required with a `human` factor.
        pub symptom: Option<Spanned<String>> => schema::symptoms(),
        /// A description with its source.
        #[serde(default)]
        pub doc: String,
    }
}

impl Step {
    /// Returns the arguments of the action that are present, with their positions.
    pub fn given(&self) -> impl Iterator<Item = (String, Range<usize>)> {
        // The pattern has no `..`, so a new field does not compile until it is listed.
        macro_rules! spans {
            (arguments: $($argument:ident)*; others: $($other:ident)*) => {{
                let Step { $($argument,)* $($other: _,)* } = self;
                [$((stringify!($argument), $argument.as_ref().map(Spanned::span))),*]
            }};
        }
        let all = spans! {
            arguments: service version replicas members within on from to one_way amount duration member
                serializable function point command undo file set journey rate manifest object namespace
                selector patch image;
            others: act at actor action for_each when delay until warm_up every times factor symptom doc
        };
        all.into_iter().filter_map(|(field, span)| span.map(|span| (field.replace('_', "-"), span)))
    }
}

tables! {
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Factor {
        /// The name for `--set NAME=LEVEL`.
        pub name: Spanned<String>,
        /// `latent` (a bug in a version), `fault`, `environment` (a configuration or a planned
        /// change) or `human` (a responder's action).
        pub kind: Kind,
        /// The levels. The first is the default.
        pub levels: Spanned<Vec<Spanned<String>>>,
        /// `true` if no source documents the default level. The output marks such factors.
        #[serde(default)]
        pub assumption: bool,
        /// A description.
        #[serde(default)]
        pub doc: String,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Constraint {
        /// Two or more factors with their levels, not all of them defaults: `{ linkerd = "1.0.0", kubernetes =
        /// "1.5" }`.
        pub forbid: Spanned<BTreeMap<Spanned<String>, Spanned<String>>> => json!({ "additionalProperties": true }),
        /// The reason.
        #[serde(default)]
        pub doc: String,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Number {
        /// The name for `--set NAME=VALUE`.
        pub name: Spanned<String>,
        /// The default value. If it is an integer, all values must be integers.
        pub default: Spanned<Value>,
        /// The smallest value that `--set` accepts.
        pub min: Spanned<f64>,
        /// The largest value that `--set` accepts.
        pub max: Spanned<f64>,
        /// A description.
        #[serde(default)]
        pub doc: String,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Phase {
        /// `partial`, `total` or `recovered`.
        pub name: Spanned<String> => one_of(PHASES),
        /// The clock time at which the stage began.
        pub starts: Spanned<String>,
        /// The source document.
        pub source: String,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Reference {
        /// The clock time of the event.
        pub at: Spanned<String>,
        /// A sentence about the event.
        pub text: String,
        /// The source document.
        pub source: String,
        /// The kind of the corresponding event in a run.
        pub kind: Option<String>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct RareEvent {
        /// The event must occur by the end of this act.
        pub act: Spanned<String>,
        /// The resources for which an apiserver's etcd client must have lost its stream quota.
        #[serde(alias = "lost")]
        pub lost_quota: Spanned<Vec<Spanned<String>>>,
        /// Additional resources whose clients lose the race with `--set race=directed`, but only in
        /// the apiserver that serves the first mesh proxy's node.
        #[serde(default)]
        pub with_first_proxy: Vec<Spanned<String>>,
        /// A description.
        #[serde(default)]
        pub doc: String,
    }
}
