//! Reads the tables `[[rule]]`. Each becomes a step with conditions, behind the other steps of the file.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use apimachinery::Schema;
use apimachinery::custom::expression::Variables;
use apimachinery::schema::Type;
use serde_json::{Value, json};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::file::{self, File};
use super::inventory::Inventory;
use super::values::{duration, within};
use crate::error::{Problem, not_among, problem};
use crate::rule::RULE_VARIABLES;
use crate::{Action, FaultAction, Rule, SystemKind, placeholder, suggest};

/// The keys that only a rule can have.
pub(super) const RULE_KEYS: [&str; 5] = ["when", "for", "for-each", "until", "warm-up"];

/// Gives each rule the keys that only a step must have.
pub(super) fn add_defaults(root: &mut DeTable<'_>) {
    let first = |acts: &Spanned<DeValue<'_>>| {
        Some(
            acts.get_ref()
                .as_array()?
                .first()?
                .get_ref()
                .get("name")?
                .get_ref()
                .as_str()?
                .to_owned(),
        )
    };
    let act = root.get("act").and_then(first).unwrap_or_default();
    let Some(DeValue::Array(rules)) = root.get_mut("rule").map(Spanned::get_mut) else { return };
    for rule in rules.iter_mut() {
        let span = rule.span();
        let DeValue::Table(table) = rule.get_mut() else { continue };
        let text = |text: &str| Spanned::new(span.clone(), DeValue::String(text.to_owned().into()));
        let name = (!table.contains_key("actor")).then(|| table.remove("name")).flatten();
        for (key, value) in
            [("act", text(&act)), ("at", text("+0s")), ("actor", name.unwrap_or(text("rule")))]
        {
            if !table.contains_key(key) {
                table.insert(Spanned::new(span.clone(), key.into()), value);
            }
        }
    }
}

/// Moves the rules of a file behind its steps.
pub(super) fn append_to_steps(file: &mut File) -> Result<(), Problem> {
    for step in &file.step {
        let spans = [&step.when, &step.delay, &step.for_each, &step.until]
            .map(|it| it.as_ref().map(Spanned::span));
        let mut keys = RULE_KEYS
            .iter()
            .zip(spans.into_iter().chain([step.warm_up.as_ref().map(Spanned::span)]));
        if let Some((key, span)) = keys.find_map(|(key, it)| Some((key, it?))) {
            return Err(problem(span, format!("`{key}` belongs in a [[rule]], not in a [[step]]")));
        }
    }
    if let Some(rule) = file.rule.iter().find(|rule| rule.when.is_none()) {
        return Err(problem(rule.action.span(), "a [[rule]] needs `when`"));
    }
    file.step.append(&mut file.rule);
    Ok(())
}

/// Returns the conditions of a step, if it is a rule.
pub(super) fn resolve(
    step: &file::Step,
    action: &Action,
    inventory: &Inventory,
) -> Result<Option<Rule>, Problem> {
    let arguments = [&step.on, &step.from, &step.to, &step.service, &step.version, &step.object];
    let arguments = arguments.into_iter().chain([&step.namespace, &step.selector]).flatten();
    let Some(when) = &step.when else {
        return match arguments.into_iter().find(|text| placeholder::is_in(text.get_ref())) {
            Some(text) => Err(problem(text.span(), "only a [[rule]] can have `$(…)`")),
            None => Ok(None),
        };
    };
    if let Some(symptom) = &step.symptom {
        return Err(problem(symptom.span(), "a rule uses `when` instead of `symptom`"));
    }
    if matches!(action, Action::Fault(FaultAction::Chaos(_))) && step.until.is_some() {
        return Err(problem(
            step.action.span(),
            "`chaos` ends after `within`, and takes no `until`",
        ));
    }
    let warm_up = step.warm_up.as_ref().filter(|it| *it.get_ref());
    if let Some(key) = warm_up.filter(|_| inventory.system != SystemKind::Kubernetes) {
        return Err(problem(key.span(), "`warm-up` needs a cluster with Kubernetes"));
    }
    let mut checker = Checker::new(inventory);
    if let Some(list) = &step.for_each {
        checker.bind_item(list)?;
    }
    checker.check_condition(when)?;
    for text in arguments.chain(&step.patch) {
        let mut check = |it: &str| checker.check(it).map(|_| String::new()).map_err(|it| it.0);
        placeholder::fill(text.get_ref(), &mut check).map_err(|why| problem(text.span(), why))?;
    }
    if let Some(until) = &step.until {
        checker.bound.extend(checker.bound.get("it").cloned().map(|item| ("was", item)));
        checker.check_condition(until)?;
    }
    let every = step.every.as_ref().map(duration).transpose()?;
    if let Some(written) = step.every.as_ref().filter(|_| every < Some(Duration::from_secs(1))) {
        return Err(problem(written.span(), "`every` must be at least 1 s in a rule"));
    }
    let text = |written: &Option<Spanned<String>>| written.as_ref().map(|it| it.get_ref().clone());
    Ok(Some(Rule {
        for_each: text(&step.for_each),
        when: when.get_ref().clone(),
        delay: step.delay.as_ref().map_or(Ok(Duration::ZERO), duration)?,
        until: text(&step.until),
        every,
        acts_in_warm_up: warm_up.is_some(),
        times: step.times.as_ref().map(|it| within(it, "times", 1..=10_000)).transpose()?,
        variables: checker.variables.into_iter().collect(),
        resources: checker.resources,
    }))
}

/// A message, and the allowed values.
type Mistake = (String, Option<String>);

fn unknown<'a>(what: &str, name: &str, allowed: impl IntoIterator<Item = &'a String>) -> Mistake {
    let Problem { message, help, .. } =
        not_among(0..0, what, name, allowed.into_iter().map(String::as_str));
    (message, help)
}

/// Checks the expressions of one rule, with an example of each variable.
struct Checker<'i> {
    inventory: &'i Inventory,
    bound: BTreeMap<&'static str, Value>,
    variables: BTreeSet<&'static str>,
    resources: BTreeMap<String, String>,
}

impl<'i> Checker<'i> {
    fn new(inventory: &'i Inventory) -> Self {
        let traffic =
            |name: &String| json!({ "name": name, "rate": 1.0, "success": 1.0, "latency": 0.0 });
        let service = |name: &String| {
            let mut service = traffic(name);
            ["pods", "queue", "memory", "restarts", "unanswered"]
                .iter()
                .for_each(|it| service[it] = 1.into());
            (name.clone(), service)
        };
        let machine = json!({
            "name": "node-1", "kind": "node", "zone": "a", "power": true, "running": true, "boots": 1,
            "containers": 1, "rate": 1.0, "queue": 1, "memory": 1,
        });
        let mut bound = BTreeMap::from([
            ("journeys", inventory.journeys.iter().map(|it| (it.clone(), traffic(it))).collect()),
            ("machines", json!([machine])),
            ("etcd", json!({ "leader": "etcd-1", "term": 1, "idle": 0.0 })),
        ]);
        if inventory.system == SystemKind::Kubernetes {
            bound.insert("services", inventory.services.iter().map(service).collect());
            let mut container = traffic(&"pod".to_owned());
            ["node", "service"].iter().for_each(|it| container[it] = "name".into());
            ["queue", "memory"].iter().for_each(|it| container[it] = 1.into());
            bound.insert("containers", json!([container]));
            bound.insert("objects", json!({}));
        }
        Checker { inventory, bound, variables: BTreeSet::new(), resources: BTreeMap::new() }
    }

    fn bind_item(&mut self, list: &Spanned<String>) -> Result<(), Problem> {
        let item = match self.check_at(list)? {
            None => None,
            Some(Value::Array(items)) => items.into_iter().next(),
            Some(Value::Object(items)) => items.into_iter().next().map(|(_, item)| item),
            Some(_) => return Err(problem(list.span(), "`for-each` must be a list or a map")),
        };
        self.bound.insert("it", item.unwrap_or_default());
        Ok(())
    }

    fn check_condition(&mut self, text: &Spanned<String>) -> Result<(), Problem> {
        match self.check_at(text)? {
            None | Some(Value::Bool(_)) => Ok(()),
            Some(_) => Err(problem(text.span(), "a condition must be true or false")),
        }
    }

    fn check_at(&mut self, text: &Spanned<String>) -> Result<Option<Value>, Problem> {
        self.check(text.get_ref()).map_err(|(message, help)| Problem {
            span: text.span(),
            message,
            help,
        })
    }

    /// Returns the value of an expression with the examples, unless it depends on objects.
    fn check(&mut self, text: &str) -> Result<Option<Value>, Mistake> {
        let names: Vec<&str> = self.bound.keys().copied().collect();
        let expression = crate::platform::compile_cel(text, &names).map_err(|why| {
            let help = match text.contains(".memory") {
                true => {
                    "`memory` is a number of bytes: compare it with quantity('100Mi').asInteger()"
                        .to_owned()
                }
                false => format!("variables: {}", names.join(", ")),
            };
            (format!("invalid expression: {why}"), Some(help))
        })?;
        let chains = chains(text);
        for chain in &chains {
            self.check_variable(chain)?;
        }
        chains.iter().try_for_each(|chain| self.check_fields(chain))?;
        let mut variables = Variables::new();
        self.bound.iter().for_each(|(name, value)| variables.set(name, value));
        match expression.evaluate(&variables) {
            // Without objects, an index or a field of an item can fail.
            Err(why)
                if self.resources.is_empty() && !text.contains(")[") && !self.has_no_item() =>
            {
                Err((format!("the expression fails: {why}"), None))
            }
            result => Ok(result.ok()),
        }
    }

    fn has_no_item(&self) -> bool {
        self.bound.get("it").is_some_and(Value::is_null)
    }

    /// Checks the name that follows a variable: that of a resource, a journey or a service.
    fn check_variable(&mut self, chain: &[String]) -> Result<(), Mistake> {
        let Some(variable) = RULE_VARIABLES.into_iter().find(|it| *it == chain[0]) else {
            return Ok(());
        };
        self.variables.insert(variable);
        let known = self.bound.get(variable).and_then(Value::as_object);
        match (variable, chain.get(1), known) {
            ("objects", None, _) => {
                Err(("expected a resource, as in `objects.pods`".to_owned(), None))
            }
            ("objects", Some(name), _) => {
                let all: Vec<_> = self.inventory.manifests.resources().collect();
                let resource = all.iter().find(|it| it.plural == *name);
                let resource = resource.ok_or_else(|| {
                    unknown("the resource", name, all.iter().map(|it| &it.plural))
                })?;
                self.resources.insert(name.clone(), resource.path(""));
                self.bound.entry("objects").or_default()[name] = json!([]);
                Ok(())
            }
            (_, Some(name), Some(known)) if !known.contains_key(name) => {
                let hyphenated = known.keys().find(|it| it.starts_with(&format!("{name}-")));
                let (message, help) =
                    unknown(&format!("in `{variable}`, the name"), name, known.keys());
                Err((message, hyphenated.map(|it| format!("write {variable}['{it}']")).or(help)))
            }
            _ => Ok(()),
        }
    }

    /// Refuses a field that neither a variable nor any built-in object has.
    fn check_fields(&self, chain: &[String]) -> Result<(), Mistake> {
        let custom = &self.inventory.manifests.custom;
        if custom.iter().any(|it| self.resources.contains_key(&it.plural)) {
            return Ok(());
        }
        let schema = Schema::builtin();
        let of_objects = schema.structs().iter().flat_map(|it| &it.fields);
        let of_objects: Vec<_> = of_objects.filter(|_| !self.resources.is_empty()).collect();
        let examples = ["journeys", "services"].into_iter();
        let examples = examples.filter_map(|it| self.bound.get(it)?.as_object()?.values().next());
        let examples = examples.chain([&self.bound["machines"][0], &self.bound["etcd"]]);
        let examples = examples.chain(self.bound.get("containers").map(|all| &all[0]));
        let own = examples.filter_map(Value::as_object).flat_map(|it| it.keys());
        let known: BTreeSet<&String> = own.chain(of_objects.iter().map(|it| &it.name)).collect();
        let is_open = |name: &String| {
            let is_map =
                |ty: &Type| matches!(ty, Type::Map(_) | Type::Any | Type::Object | Type::Deduced);
            // A few kinds have a free `spec` or `status`, which would hide most mistakes.
            !["spec", "status"].contains(&name.as_str())
                && (name.is_empty()
                    || of_objects.iter().any(|it| it.name == *name && is_map(&it.ty)))
        };
        let skipped = usize::from(["objects", "journeys", "services"].contains(&chain[0].as_str()));
        let pairs = chain.windows(2).skip(skipped).take_while(|pair| !is_open(&pair[0]));
        match pairs.map(|pair| &pair[1]).find(|name| !known.contains(name)) {
            Some(name) if self.resources.is_empty() => Err(unknown("the field", name, known)),
            // The fields of all kinds are too many for a list.
            Some(name) => {
                let nearest =
                    suggest::nearest(name, &Vec::from_iter(known.iter().map(|it| it.as_str())));
                Err((
                    format!("the field `{name}` is unknown"),
                    nearest.map(|it| format!("did you mean `{it}`?")),
                ))
            }
            None => Ok(()),
        }
    }
}

/// Returns the chains of names in an expression, without functions: `a.b['c'].size()` gives `a`, `b`, `c`. A chain
/// that continues a call or an index begins with `)`.
fn chains(text: &str) -> Vec<Vec<String>> {
    let is_letter = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let (mut all, mut rest, mut is_open) = (Vec::<Vec<String>>::new(), text, false);
    while let Some(first) = rest.chars().next() {
        let mut length = first.len_utf8();
        let field = rest.strip_prefix('.').map(|it| it.trim_start_matches('?'));
        let index = rest.strip_prefix('[').filter(|it| is_open && it.starts_with(['\'', '"']));
        if let Some(quoted) = index {
            let end = string_length(quoted);
            let name = quoted.get(1..end - 1).unwrap_or_default().to_owned();
            is_open = quoted[end..].starts_with(']');
            all.last_mut()
                .filter(|_| is_open)
                .into_iter()
                .for_each(|chain| chain.push(name.clone()));
            length += end + usize::from(is_open);
        } else if field.unwrap_or(rest).starts_with(is_letter) {
            let word = field.unwrap_or(rest);
            let (name, after) = word.split_at(word.find(|c| !is_letter(c)).unwrap_or(word.len()));
            length = rest.len() - after.len();
            let is_name = !after.trim_start().starts_with('(')
                && !name.starts_with(|c: char| c.is_ascii_digit());
            if is_name && (field.is_none() || !is_open) {
                all.push(Vec::from_iter(field.map(|_| ")".to_owned())));
            }
            all.last_mut()
                .filter(|_| is_name)
                .into_iter()
                .for_each(|chain| chain.push(name.to_owned()));
            is_open = is_name;
        } else {
            length = if ['\'', '"'].contains(&first) { string_length(rest) } else { length };
            is_open &= first.is_whitespace();
        }
        rest = &rest[length..];
    }
    all
}

/// Returns the length of the string literal at the beginning of a text, with its quotes.
fn string_length(text: &str) -> usize {
    let (quote, mut is_escaped) = (text.chars().next(), false);
    let end = text.char_indices().skip(1).find(|(_, c)| {
        let is_end = !is_escaped && Some(*c) == quote;
        is_escaped = !is_escaped && *c == '\\';
        is_end
    });
    end.map_or(text.len(), |(at, _)| at + 1)
}
