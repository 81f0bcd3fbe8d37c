//! Reads Helm's annotations. Like Helm, it ignores the letter case of phases and policies (`manifest_sorter.go`).

use serde_json::Value;

use super::{hooks, rank};
use crate::text_of;

/// Returns whether an object is a hook of a phase such as `pre-upgrade`.
pub fn runs_at(object: &Value, phase: &str) -> bool {
    hooks(object).is_some_and(|phases| lists(phases, phase))
}

/// Returns whether `helm upgrade` creates an object as a hook.
pub fn is_upgrade_hook(object: &Value) -> bool {
    runs_at(object, "pre-upgrade") || runs_at(object, "post-upgrade")
}

/// Returns whether a hook has a delete policy such as `hook-succeeded`.
pub fn has_policy(hook: &Value, policy: &str) -> bool {
    lists(annotation(hook, "helm.sh/hook-delete-policy").unwrap_or("before-hook-creation"), policy)
}

/// Returns whether Helm keeps an object that a release no longer has.
pub fn is_kept(object: &Value) -> bool {
    annotation(object, "helm.sh/resource-policy").is_some_and(|policy| lists(policy, "keep"))
}

/// Returns the hooks of a phase by weight, name and kind. One with only a `generateName` gets a name.
pub fn select(objects: &[Value], phase: &str) -> Vec<Value> {
    let mut hooks = Vec::from_iter(objects.iter().filter(|object| runs_at(object, phase)).cloned());
    hooks.sort_by_cached_key(|hook| {
        let weight = annotation(hook, "helm.sh/hook-weight").and_then(|text| text.parse().ok());
        (weight.unwrap_or(0_i64), text_of(&hook["metadata"], "name").to_owned(), rank(hook))
    });
    for (index, hook) in hooks.iter_mut().enumerate() {
        let metadata = &mut hook["metadata"];
        if metadata["name"].is_null() {
            metadata["name"] = format!("{}{index}", text_of(metadata, "generateName")).into();
        }
    }
    hooks
}

fn annotation<'v>(object: &'v Value, name: &str) -> Option<&'v str> {
    object["metadata"]["annotations"][name].as_str()
}

fn lists(list: &str, word: &str) -> bool {
    list.split(',').any(|item| item.trim().eq_ignore_ascii_case(word))
}

#[test]
fn phases_and_policies_ignore_letter_case() {
    let annotations = serde_json::json!({
        "helm.sh/hook": "Pre-Install, POST-UPGRADE", "helm.sh/hook-delete-policy": "Hook-Succeeded",
    });
    let hook = serde_json::json!({ "metadata": { "annotations": annotations } });
    assert!(super::is_installed(&hook) && is_upgrade_hook(&hook));
    assert!(has_policy(&hook, "hook-succeeded") && !has_policy(&hook, "before-hook-creation"));
}
