//! Rules that say how containers fail, because a [`Runtime`](super::Runtime) reports no exit codes and
//! answers no probes. A rule comes from the kubelet's settings or from an annotation of the pod.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use harness_env::pattern::matches_pattern;
use serde_json::Value;

use crate::rest_client::accessors;

/// The annotation of a pod with its [`Rule`]s, separated by `;` or by lines.
pub const RULES_ANNOTATION: &str = "anatomy.dev/containers";

/// The most rules in an annotation. Each is compared with each container.
const RULES_MAX: usize = 64;
/// The longest `after`.
const AFTER_MAX: Duration = Duration::from_hours(365 * 24);

/// Says how some containers behave: one effect and any options, separated by spaces.
///
/// | effect | a container … |
/// |---|---|
/// | `exit=CODE` | exits with this code |
/// | `oom` | runs out of memory |
/// | `pull-error` | has an image that cannot be pulled |
/// | `not-ready`, `not-live`, `not-started` | fails its readiness, liveness or startup probe |
/// | `run` | does not end by itself, although it is an init container or belongs to a Job |
/// | `slow-stop` | needs its whole grace period to stop, or the time of `after` |
///
/// | option | meaning |
/// |---|---|
/// | `after=DURATION` | the time from the start of the container, or from the appearance of the rule |
/// | `times=N` | only this many runs or pulls of each container |
/// | `container=`, `image=`, `pod=`, `namespace=` | only containers with this name, and so on; `*` stands for any text |
/// | `id=TEXT` | makes a rule differ from an earlier one, so that its `times` count anew |
///
/// ```
/// # use mini_apiserver_common as mini_apiserver;
/// use mini_apiserver::kubelet::Rule;
///
/// let rule: Rule = "image=postgres:* exit=1 after=30s times=2".parse()?;
/// assert!("exit=256".parse::<Rule>().is_err());
/// # Ok::<(), mini_apiserver::kubelet::InvalidRule>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    /// Its words, separated by one space.
    text: String,
    pub(super) effect: Effect,
    pub(super) after: Option<Duration>,
    pub(super) times: Option<u32>,
    container: Option<String>,
    image: Option<String>,
    pod: Option<String>,
    namespace: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    Exit(u8),
    OutOfMemory,
    PullError,
    NotReady,
    NotLive,
    NotStarted,
    Run,
    SlowStop,
}

/// The effects without a value.
const EFFECTS: [(&str, Effect); 7] = [
    ("oom", Effect::OutOfMemory),
    ("pull-error", Effect::PullError),
    ("not-ready", Effect::NotReady),
    ("not-live", Effect::NotLive),
    ("not-started", Effect::NotStarted),
    ("run", Effect::Run),
    ("slow-stop", Effect::SlowStop),
];
const OPTIONS: [&str; 7] = ["after", "times", "container", "image", "pod", "namespace", "id"];

/// A text that is no [`Rule`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid rule {rule:?}: {why}")]
pub struct InvalidRule {
    rule: String,
    why: String,
}

impl InvalidRule {
    fn new(rule: &str, why: String) -> Self {
        InvalidRule { rule: rule.trim().chars().take(200).collect(), why }
    }
}

impl FromStr for Rule {
    type Err = InvalidRule;

    fn from_str(text: &str) -> Result<Self, InvalidRule> {
        parse(text).map_err(|why| InvalidRule::new(text, why))
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn parse(text: &str) -> Result<Rule, String> {
    let names = || format!("exit=CODE, {}", EFFECTS.map(|(name, _)| name).join(", "));
    let (mut effects, mut options) = (Vec::new(), [None; OPTIONS.len()]);
    for word in text.split_whitespace() {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        if let Some((_, effect)) = EFFECTS.iter().find(|(known, _)| *known == word) {
            effects.push(*effect);
        } else if name == "exit" {
            let code = value.parse().map_err(|_| "`exit` needs a code from 0 to 255: exit=1")?;
            effects.push(Effect::Exit(code));
        } else if let Some(index) = OPTIONS.iter().position(|known| *known == name) {
            if value.is_empty() || options[index].replace(value).is_some() {
                return Err(format!("`{name}` needs one value: {name}=VALUE, without spaces"));
            }
        } else {
            let word: String = word.chars().take(40).collect();
            let (effects, options) = (names(), OPTIONS.join(", "));
            return Err(format!("{word:?} is no effect ({effects}) and no option ({options})"));
        }
    }
    let [effect] = effects[..] else {
        return Err(format!("expected exactly one of {}", names()));
    };
    let [after, times, container, image, pod, namespace, _] = options;
    let duration = |text: &str| {
        let duration = text.parse::<jiff::SignedDuration>().ok();
        let duration = duration.and_then(|duration| Duration::try_from(duration).ok());
        let duration = duration.filter(|duration| *duration <= AFTER_MAX);
        duration.ok_or("`after` needs a time of at most 8760h, such as 500ms, 30s or 1h30m")
    };
    if after.is_some() && matches!(effect, Effect::PullError | Effect::Run) {
        return Err("`after` does not apply to this effect".to_string());
    }
    let count = |text: &str| text.parse().map_err(|_| "`times` needs a whole number");
    let [container, image, pod, namespace] =
        [container, image, pod, namespace].map(|pattern| pattern.map(str::to_string));
    Ok(Rule {
        text: text.split_whitespace().collect::<Vec<_>>().join(" "),
        effect,
        after: after.map(duration).transpose()?,
        times: times.map(count).transpose()?,
        container,
        image,
        pod,
        namespace,
    })
}

/// Returns the text of a pod's annotation.
pub(super) fn annotation(pod: &Value) -> &str {
    pod["metadata"]["annotations"][RULES_ANNOTATION].as_str().unwrap_or_default()
}

/// Returns the rules in the annotation of a pod. Each must apply to one of its containers, unless it
/// selects by image, pod or namespace, as that of a template may.
pub(super) fn of_pod(pod: &Value) -> Result<Vec<Rule>, InvalidRule> {
    let texts = annotation(pod).split([';', '\n']).filter(|text| !text.trim().is_empty());
    let read = |(index, text): (usize, &str)| {
        let invalid = |why: String| Err(InvalidRule::new(text, why));
        if index >= RULES_MAX {
            return invalid(format!("a pod has at most {RULES_MAX} rules"));
        }
        let rule: Rule = text.parse()?;
        let lists = ["/spec/initContainers", "/spec/containers"];
        let mut containers = lists.iter().flat_map(|list| accessors::items(pod, list));
        if !containers.any(|container| allows(&rule.container, accessors::text(container, "/name")))
        {
            return invalid("the pod has no container with this name".to_string());
        }
        Ok(rule)
    };
    texts.enumerate().map(read).collect()
}

impl Rule {
    /// Whether the rule applies to a container. An init container must be selected by name or image.
    pub(super) fn selects(&self, pod: &Value, container: &Value, is_init: bool) -> bool {
        let image = accessors::text(container, "/image");
        (!is_init || self.container.is_some() || self.image.is_some())
            && allows(&self.container, accessors::text(container, "/name"))
            && (allows(&self.image, image) || allows(&self.image, repository(image)))
            && allows(&self.pod, accessors::name(pod))
            && allows(&self.namespace, accessors::namespace(pod))
    }
}

/// Returns an image without its tag and digest.
pub fn repository(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name)
}

/// Whether a text matches a pattern, if there is one.
fn allows(pattern: &Option<String>, text: &str) -> bool {
    pattern.as_ref().is_none_or(|pattern| matches_pattern(pattern, text))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rule_selects_by_name_and_by_image_with_or_without_its_tag() {
        let pod = json!({"metadata": {"namespace": "n", "name": "db-0"}});
        let container = json!({"name": "main", "image": "host:5000/team/postgres:16"});
        for (options, expected) in [
            ("", true),
            ("pod=db-* namespace=n container=main", true),
            ("pod=db", false),
            ("pod=db-0*0", false),
            ("image=*/postgres", true),
            ("image=host*team*:16", true),
            ("image=*:15", false),
            ("image=host", false),
        ] {
            let rule: Rule = format!("oom {options}").parse().expect("it is valid");
            assert_eq!(rule.selects(&pod, &container, false), expected, "{options}");
            let is_named = options.contains("image=") || options.contains("container=");
            assert_eq!(rule.selects(&pod, &container, true), expected && is_named, "{options}");
        }
    }

    #[test]
    fn annotation_tolerates_white_space_and_names_each_mistake() {
        let read = |text: &str| {
            let metadata = json!({"annotations": {RULES_ANNOTATION: text}});
            of_pod(&json!({"metadata": metadata, "spec": {"containers": [{"name": "a"}]}}))
        };
        let rules = read(" exit=3\tafter=1m30s ;\r\n\r\noom container=a;").expect("it is valid");
        let texts: Vec<String> = rules.iter().map(Rule::to_string).collect();
        assert_eq!(texts, ["exit=3 after=1m30s", "oom container=a"]);
        assert_eq!(rules[0].after, Some(Duration::from_secs(90)));
        for (text, cause) in [
            ("exit", "from 0 to 255"),
            ("exit=-1", "from 0 to 255"),
            ("crash", "\"crash\" is no effect"),
            ("oom run", "exactly one"),
            ("times=1", "exactly one"),
            ("oom after=5", "such as 500ms"),
            ("oom after=-5s", "such as 500ms"),
            ("oom after=9999999h", "at most 8760h"),
            ("oom times=x", "whole number"),
            ("oom pod=a pod=b", "one value"),
            ("run after=1s", "does not apply"),
            ("oom container=b", "no container"),
            (&"oom;".repeat(RULES_MAX + 1), "at most 64"),
        ] {
            let error = read(text).expect_err(text).to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
