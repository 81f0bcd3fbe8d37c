//! The webhooks and policies in the cache, with their expressions compiled.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use apimachinery::custom::expression::{Expression, Role, Scope};
use apimachinery::items;
use apimachinery::{Cause, Resource};
use harness_env::{Env, Lock, Tasks};
use serde_json::Value;

use super::client::Client;
use super::criteria::Criteria;
use crate::apiserver::storage::cache::{Cache, HOOKS};
use crate::text;

/// The group of the configurations. No hook sees its objects, so that a broken one can be removed.
pub const GROUP: &str = "admissionregistration.k8s.io";

/// Follows the configurations in the cache.
pub struct Registry {
    tasks: Tasks,
    /// The hooks, and the revision of the last change that they reflect.
    current: Lock<(Arc<Hooks>, i64)>,
}

/// Objects by their key, each with its revision.
type Read<T> = BTreeMap<String, (i64, Arc<T>)>;

/// All configurations, each kind in the order of its names.
#[derive(Default)]
pub struct Hooks {
    mutating: Read<Vec<Webhook>>,
    validating: Read<Vec<Webhook>>,
    policies: Read<Policy>,
    bindings: Read<Binding>,
    /// The policies that have bindings, with these.
    pub bound: Vec<(Arc<Policy>, Vec<Arc<Binding>>)>,
    /// The key of a configuration whose value is unreadable.
    pub unreadable: Option<String>,
}

/// An expression of a configuration.
pub struct Source {
    /// The text.
    pub text: String,
    /// The expression, or why it does not compile.
    pub expression: Result<Expression, String>,
}

/// A mutating or validating webhook.
pub struct Webhook {
    /// Its entry in the configuration.
    pub spec: Value,
    pub name: String,
    pub client: Client,
    pub criteria: Criteria,
    pub scope: Scope,
    pub conditions: Vec<Source>,
    pub timeout: Duration,
    /// Whether a failed call lets the request pass.
    pub ignores_failures: bool,
}

/// A ValidatingAdmissionPolicy.
pub struct Policy {
    pub name: String,
    pub spec: Value,
    pub criteria: Criteria,
    pub scope: Scope,
    pub conditions: Vec<Source>,
    /// The expression of each validation, and that of its message.
    pub validations: Vec<(Source, Option<Source>)>,
    pub annotations: Vec<Source>,
    /// Whether an error lets the request pass.
    pub ignores_failures: bool,
}

/// A ValidatingAdmissionPolicyBinding.
pub struct Binding {
    pub name: String,
    pub spec: Value,
    pub criteria: Criteria,
}

impl Registry {
    /// Creates a registry without hooks.
    pub fn new(env: &Env) -> Self {
        Registry { tasks: env.tasks(), current: Lock::default() }
    }

    /// Returns the tasks that drive the connections to webhooks.
    pub fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    /// Returns the hooks that the cache has now.
    pub fn current(&self, cache: &Cache) -> Arc<Hooks> {
        let (mut current, revision) = (self.current.lock(), cache.hooks_revision());
        if current.1 != revision {
            *current = (Arc::new(current.0.refresh(cache)), revision);
        }
        current.0.clone()
    }
}

impl Hooks {
    /// Returns the mutating or the validating webhooks, in their order.
    pub fn webhooks(&self, is_mutating: bool) -> impl Iterator<Item = &Webhook> {
        let configurations = if is_mutating { &self.mutating } else { &self.validating };
        configurations.values().flat_map(|(_, webhooks)| webhooks.iter())
    }

    /// Whether there is nothing to apply.
    pub fn is_empty(&self) -> bool {
        self.mutating.is_empty()
            && self.validating.is_empty()
            && self.bound.is_empty()
            && self.unreadable.is_none()
    }

    fn refresh(&self, cache: &Cache) -> Self {
        let [mutating, validating, policies, bindings] = HOOKS;
        let policies = refresh(&self.policies, cache, policies, Reader::policy);
        let bindings = refresh(&self.bindings, cache, bindings, Reader::binding);
        let mut by_policy = BTreeMap::<&str, Vec<Arc<Binding>>>::new();
        for (_, binding) in bindings.values() {
            by_policy.entry(text(&binding.spec["policyName"])).or_default().push(binding.clone());
        }
        let bound = policies
            .values()
            .filter_map(|(_, it)| Some((it.clone(), by_policy.remove(&*it.name)?)));
        Hooks {
            mutating: refresh(&self.mutating, cache, mutating, Reader::webhooks),
            validating: refresh(&self.validating, cache, validating, Reader::webhooks),
            bound: bound.collect(),
            unreadable: HOOKS.iter().find_map(|prefix| cache.unreadable(prefix).pop()),
            policies,
            bindings,
        }
    }
}

/// Reads the objects below a prefix that have changed.
fn refresh<T>(
    known: &Read<T>,
    cache: &Cache,
    prefix: &str,
    read: fn(&mut Reader, &Value) -> T,
) -> Read<T> {
    let objects = cache.list(prefix).0.into_iter().map(|(key, object)| {
        let known = known.get(&key).filter(|(revision, _)| *revision == object.revision).cloned();
        let read = || (object.revision, Arc::new(read(&mut Reader::default(), &object.value)));
        (key, known.unwrap_or_else(read))
    });
    objects.collect()
}

/// Returns a cause for each expression of a configuration that does not compile, unless the object that
/// it replaces has the same fault.
pub fn check(resource: &Resource, old: Option<&Value>, new: &Value) -> Vec<Cause> {
    let faults = |object: &Value| {
        let mut reader = Reader::default();
        match resource.kind.as_str() {
            "ValidatingAdmissionPolicy" => drop(reader.policy(object)),
            _ => drop(reader.webhooks(object)),
        }
        reader.faults
    };
    let mut causes = faults(new);
    if let Some(known) = old.filter(|_| !causes.is_empty()).map(faults) {
        causes.retain(|cause| !known.iter().take(FAULTS_MAX).any(|known| known == cause));
    }
    causes
}

/// The number of faults of an old configuration that its successor may keep.
const FAULTS_MAX: usize = 100;

/// Reads configurations, and collects the faults of their expressions.
#[derive(Default)]
struct Reader {
    faults: Vec<Cause>,
}

impl Reader {
    fn compile(&mut self, scope: &Scope, source: &Value, role: Role, at: String) -> Source {
        let expression = scope.compile(text(source), role);
        if let Err(why) = &expression {
            self.faults.push(Cause::invalid(at, source, why));
        }
        Source { text: text(source).to_string(), expression }
    }

    fn conditions(&mut self, scope: &Scope, of: &Value, at: &str) -> Vec<Source> {
        let compile = |(index, condition): (usize, &Value)| {
            let at = format!("{at}.matchConditions[{index}].expression");
            self.compile(scope, &condition["expression"], Role::Condition, at)
        };
        items(&of["matchConditions"]).enumerate().map(compile).collect()
    }

    fn webhooks(&mut self, configuration: &Value) -> Vec<Webhook> {
        let read = |(index, spec): (usize, &Value)| {
            let scope = Scope::of_webhook();
            Webhook {
                spec: spec.clone(),
                name: text(&spec["name"]).to_string(),
                client: Client::read(&spec["clientConfig"]),
                criteria: Criteria::of_webhook(spec),
                conditions: self.conditions(&scope, spec, &format!("webhooks[{index}]")),
                scope,
                timeout: Duration::from_secs(
                    spec["timeoutSeconds"].as_u64().unwrap_or(10).clamp(1, 30),
                ),
                ignores_failures: spec["failurePolicy"] == "Ignore",
            }
        };
        items(&configuration["webhooks"]).enumerate().map(read).collect()
    }

    fn policy(&mut self, policy: &Value) -> Policy {
        let spec = &policy["spec"];
        let mut scope = Scope::of_policy(spec["paramKind"].is_object());
        // Conditions cannot read the variables.
        let conditions = self.conditions(&scope, spec, "spec");
        for (index, variable) in items(&spec["variables"]).enumerate() {
            if let Err(why) = scope.define(text(&variable["name"]), text(&variable["expression"])) {
                let at = format!("spec.variables[{index}].expression");
                self.faults.push(Cause::invalid(at, &variable["expression"], &why));
            }
        }
        let mut compile = |list: &str, (index, entry): (usize, &Value), field: &str, role| {
            self.compile(&scope, &entry[field], role, format!("spec.{list}[{index}].{field}"))
        };
        let validations = items(&spec["validations"]).enumerate().map(|entry| {
            let condition = compile("validations", entry, "expression", Role::Condition);
            let message = entry.1.get("messageExpression");
            (
                condition,
                message.map(|_| compile("validations", entry, "messageExpression", Role::Message)),
            )
        });
        let validations = validations.collect();
        let annotations = items(&spec["auditAnnotations"])
            .enumerate()
            .map(|entry| compile("auditAnnotations", entry, "valueExpression", Role::Annotation))
            .collect();
        Policy {
            name: text(&policy["metadata"]["name"]).to_string(),
            spec: spec.clone(),
            criteria: Criteria::of_policy(&spec["matchConstraints"]),
            scope,
            conditions,
            validations,
            annotations,
            ignores_failures: spec["failurePolicy"] == "Ignore",
        }
    }

    fn binding(&mut self, binding: &Value) -> Binding {
        let (name, spec) = (text(&binding["metadata"]["name"]).to_string(), &binding["spec"]);
        Binding { name, spec: spec.clone(), criteria: Criteria::of_policy(&spec["matchResources"]) }
    }
}
