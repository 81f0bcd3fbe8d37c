//! The programs that a fault can select on masters and workers.

use std::fmt;

/// A kind of program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Programs {
    /// The apiservers.
    Apiservers,
    /// The controller-managers.
    ControllerManagers,
    /// The schedulers.
    Schedulers,
    /// The kubelets.
    Kubelets,
    /// The proxies of the mesh.
    Proxies,
    /// All pods. As an end of a path, they are the pod network.
    Pods,
    /// The pods of a service.
    Service(String),
    /// The containers of one pod.
    Pod(String),
}

/// The beginning of the text of [`Programs::Service`].
pub(super) const SERVICE: &str = "service ";

const WORDS: [(&str, Programs); 6] = [
    ("apiservers", Programs::Apiservers),
    ("controller-managers", Programs::ControllerManagers),
    ("schedulers", Programs::Schedulers),
    ("kubelets", Programs::Kubelets),
    ("proxies", Programs::Proxies),
    ("pods", Programs::Pods),
];

impl Programs {
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Some(name) = text.strip_prefix(SERVICE) {
            return Some(Programs::Service(name.to_owned()));
        }
        if let Some(name) = text.strip_prefix("pod ") {
            return Some(Programs::Pod(name.to_owned()));
        }
        let text = text.strip_prefix("all ").or(text.strip_prefix("the ")).unwrap_or(text);
        let is_it =
            |word: &str| word == text || word.replace("ies", "ys").strip_suffix('s') == Some(text);
        WORDS.into_iter().find(|(word, _)| is_it(word)).map(|(_, programs)| programs)
    }

    /// Returns the kind of machine on which they run: `master` or `node`.
    pub fn machine_kind(&self) -> &'static str {
        match self {
            Programs::Apiservers | Programs::ControllerManagers | Programs::Schedulers => "master",
            _ => "node",
        }
    }
}

impl fmt::Display for Programs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Programs::Service(name) => write!(f, "{SERVICE}{name}"),
            Programs::Pod(name) => write!(f, "pod {name}"),
            _ => WORDS
                .iter()
                .filter(|(_, it)| it == self)
                .try_for_each(|(word, _)| f.write_str(word)),
        }
    }
}
