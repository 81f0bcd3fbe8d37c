//! Lists the keys of a file that name services, for the editor.
//!
//! Each list has every field of its table, so a new key does not compile until it is classified here. The optional
//! keys of services and nodes are recognized by their parsers.

use super::acceptances::Accept;
use super::file::{File, Journey, Step, Workload};
use crate::platform::{Nodes, Profile, Schema};

/// How the value of a key names services.
#[derive(Clone, Copy)]
pub(crate) enum Holds {
    /// It is a name or a list of names.
    Names,
    /// It is a target, such as `the node that runs web`.
    Target,
    /// It is an object, such as `deployment/web`.
    Object,
    /// It is a table, or a list of tables, in which these keys do.
    Table(&'static [(&'static str, Holds)]),
    /// The same, for a table of optional keys. The function returns whether a key holds names.
    Keys(fn(&str) -> bool),
}

impl Holds {
    /// Returns what a key of this table holds.
    pub fn at(self, key: &str) -> Option<Holds> {
        match self {
            Holds::Table(keys) => keys.iter().find(|(own, _)| *own == key).map(|(_, holds)| *holds),
            Holds::Keys(holds_names) => holds_names(key).then_some(Holds::Names),
            Holds::Names | Holds::Target | Holds::Object => None,
        }
    }
}

macro_rules! classify {
    ($table:ident { $($key:ident: $holds:expr),*; $($other:ident)* }) => {{
        // The pattern has no `..`.
        const _: fn($table) = |$table { $($key: _,)* $($other: _,)* }| ();
        &[$((stringify!($key), $holds)),*]
    }};
}

pub(crate) const FILE: &[(&str, Holds)] = classify!(File {
    service: Holds::Keys(|key| key == "name" || Profile::names_services(key)),
    nodes: Holds::Keys(Nodes::names_services),
    workload: Holds::Table(classify!(Workload { journey: Holds::Table(JOURNEY); patience })),
    step: Holds::Table(STEP),
    rule: Holds::Table(STEP),
    accept: Holds::Table(classify!(Accept { workload: Holds::Names; experiment up_to rejected reason }));
    _format _include manifests literal_manifests pair_budget file_warnings title summary time_zero seed world cluster
    control_plane users versions client machine check allow_inconclusive file role fault act image factor constraint
    number cause phase reference rare_event parameters
});

const JOURNEY: &[(&str, Holds)] = classify!(Journey {
    path: Holds::Names;
    name doc entry command on url method rate objective latency critical mesh quorum
});

const STEP: &[(&str, Holds)] = classify!(Step {
    service: Holds::Names,
    set: Holds::Keys(Profile::names_services),
    on: Holds::Target,
    from: Holds::Target,
    to: Holds::Target,
    object: Holds::Object;
    act at actor action version replicas members within one_way amount duration member serializable function point
    command undo file journey rate manifest namespace selector patch image for_each when delay until warm_up every
    times factor symptom doc
});
