//! Expressions whose variables are JSON values: their declarations, inputs and results.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cel::common::types::{CelList, CelMap, CelString};
use cel::common::value::Val;
use cel::objects::Key;
use cel::{Context, Value as Cel};
use serde_json::Value;

use super::super::access::{Access, Authorize};
use super::authorizer::Question;
use super::budget::Budget;
use super::checker::{COMPOSED, Declarations};
use super::compiled::{Compiled, Failure};
use super::cost::BUDGET;
use super::types::Ty;
use super::value::Opaque;
use super::{ENV, syntax};

/// The value of an expression.
pub type Computed = Box<dyn Val>;

/// The types of the variables that only admission has, besides `params` and `variables`.
static ADMISSION: LazyLock<[(&str, Ty); 6]> = LazyLock::new(|| {
    let object = |name: &str, texts: &str, others: Vec<(&str, Ty)>| {
        let texts = texts.split_whitespace().map(|field| (field, Ty::of("string")));
        Ty::object(&format!("kubernetes.{name}"), texts.chain(others))
    };
    let (texts, labels) = (Ty::of("list(string)"), Ty::of("map(string, string)"));
    let (time, number) = (Ty::of("timestamp"), Ty::of("int"));
    let kind = object("GroupVersionKind", "group version kind", vec![]);
    let resource = object("GroupVersionResource", "group version resource", vec![]);
    let user = vec![("groups", texts.clone()), ("extra", Ty::of("map(string, list(string))"))];
    let request = vec![
        ("kind", kind.clone()),
        ("requestKind", kind),
        ("resource", resource.clone()),
        ("requestResource", resource),
        ("userInfo", object("UserInfo", "username uid", user)),
        ("dryRun", Ty::of("bool")),
        ("options", Ty::Dyn),
    ];
    let names = "subResource requestSubResource name namespace operation";
    let metadata = vec![
        ("labels", labels.clone()),
        ("annotations", labels),
        ("creationTimestamp", time.clone()),
        ("deletionTimestamp", time.clone()),
        ("deletionGracePeriodSeconds", number.clone()),
        ("generation", number),
        ("finalizers", texts.clone()),
    ];
    let since = vec![("lastTransitionTime", time)];
    let condition = object("NamespaceCondition", "status type message reason", since);
    let conditions = vec![("conditions", Ty::Named("list", vec![condition]))];
    let identity = "name generateName namespace UID resourceVersion";
    let namespace = vec![
        ("metadata", object("NamespaceMetadata", identity, metadata)),
        ("spec", object("NamespaceSpec", "", vec![("finalizers", texts)])),
        ("status", object("NamespaceStatus", "phase", conditions)),
    ];
    [
        ("object", Ty::Dyn),
        ("oldObject", Ty::Dyn),
        ("request", object("AdmissionRequest", names, request)),
        ("namespaceObject", object("Namespace", "", namespace)),
        ("authorizer", Ty::of("kubernetes.authorization.Authorizer")),
        ("authorizer.requestResource", Ty::of("kubernetes.authorization.ResourceCheck")),
    ]
});

/// The types of variables.
#[derive(Debug, Default)]
pub struct Types {
    types: BTreeMap<String, Ty>,
    /// The indexes of the variables of a policy.
    composed: BTreeMap<String, usize>,
}

impl Types {
    /// Declares variables of any type.
    pub fn dynamic(names: &[&str]) -> Self {
        let types = names.iter().map(|name| (name.to_string(), Ty::Dyn)).collect();
        Types { types, ..Types::default() }
    }

    /// Declares the variables of admission.
    pub fn admission(has_params: bool, is_policy: bool) -> Self {
        let params = has_params.then_some(("params", Ty::Dyn));
        let composed = is_policy.then(|| (COMPOSED, Ty::object("kubernetes.variables", [])));
        let all = ADMISSION.iter().cloned().chain(params).chain(composed);
        Types { types: all.map(|(name, ty)| (name.to_string(), ty)).collect(), ..Types::default() }
    }

    /// Declares a variable of a policy.
    pub fn define(&mut self, name: &str, index: usize, program: Option<&Program>) {
        let ty = program.map_or(Ty::Dyn, |program| plain(&program.ty));
        self.types.insert(format!("{COMPOSED}.{name}"), ty);
        self.composed.insert(name.to_string(), index);
    }
}

/// Returns the type of a variable of a policy: Kubernetes keeps only those of JSON and of times.
fn plain(ty: &Ty) -> Ty {
    match ty {
        Ty::Named(name, _) if name.contains('.') || matches!(*name, "optional_type" | "type") => {
            Ty::Dyn
        }
        Ty::Named(name, parts) => Ty::Named(name, parts.iter().map(plain).collect()),
        _ => Ty::Dyn,
    }
}

/// An expression with its type.
#[derive(Clone, Debug)]
pub struct Program {
    compiled: Compiled,
    ty: Ty,
    reads: Vec<usize>,
}

impl Program {
    /// Compiles an expression. Its type must be one of `results`, unless there are none.
    pub fn compile(text: &str, types: &Types, results: &[&str]) -> Result<Self, String> {
        Program::compile_without(text, types, results, "")
    }

    /// Compiles an expression that returns a string without asking the authorizer.
    pub fn compile_message(text: &str, types: &Types) -> Result<Self, String> {
        Program::compile_without(text, types, &["string"], "authorizer")
    }

    fn compile_without(
        text: &str,
        types: &Types,
        results: &[&str],
        hidden: &str,
    ) -> Result<Self, String> {
        let is_hidden = |name: &str| name.split('.').next() == Some(hidden);
        let find = |name: &str| types.types.get(name).filter(|_| !is_hidden(name)).cloned();
        let declarations = Declarations { find: &find, root: &Ty::Dyn.into() };
        let (compiled, checked) = Compiled::checked(text, declarations, &syntax::literal_budget())?;
        let ty = checked.ty;
        if !results.is_empty() && !results.contains(&ty.name()) {
            let wanted = match results {
                [only] => only.to_string(),
                all => format!("one of [{}_type]", all.join(" ")),
            };
            return Err(format!("must evaluate to {wanted} but got {ty}"));
        }
        let reads = checked.composed.iter().filter_map(|name| types.composed.get(name).copied());
        Ok(Program { compiled, ty, reads: reads.collect() })
    }

    /// Returns the indexes of the variables of its policy that the expression names.
    pub fn reads(&self) -> &[usize] {
        &self.reads
    }
}

/// The values of variables.
pub struct Inputs(Context<'static, 'static>);

impl Default for Inputs {
    fn default() -> Self {
        Inputs(Context::with_env(ENV.clone()))
    }
}

impl Inputs {
    /// Sets a variable.
    pub fn set(&mut self, name: &str, value: &Value) {
        self.0.add_variable_as_val(name, from_json(value));
    }

    /// Sets the variables that ask an authorizer.
    pub fn set_authorizer(&mut self, authorize: Arc<Authorize>, request: Access) {
        for (name, access) in
            [("authorizer", Access::default()), ("authorizer.requestResource", request)]
        {
            let question = Question::new(authorize.clone(), access);
            self.0.add_variable_as_val(name, Box::new(Opaque(question)));
        }
    }
}

/// The budget of some expressions.
pub struct Meter {
    budget: Budget,
    each: i64,
}

impl Meter {
    /// Creates a budget of `all` operations, of which one expression can use `each`.
    pub fn new(all: i64, each: i64) -> Self {
        Meter { budget: Budget::new(all), each }
    }

    /// Evaluates an expression. `composed` has the variables of its policy that it names.
    pub fn run(
        &mut self,
        program: &Program,
        inputs: &Inputs,
        composed: &[(&str, &Result<Computed, String>)],
    ) -> Result<Computed, String> {
        let mut context = inputs.0.new_inner_scope();
        context.add_variable_as_val(BUDGET, Box::new(Opaque(self.budget.clone())));
        if !composed.is_empty() {
            let values =
                composed.iter().filter_map(|(name, value)| Some((*name, value.as_ref().ok()?)));
            // If this uses up the budget, the evaluation reports it.
            if self.budget.weigh(values.clone().map(|(_, value)| &**value)).is_ok() {
                context.add_variable_as_val(
                    COMPOSED,
                    map(values.map(|(name, it)| (name, it.clone_as_boxed()))),
                );
            }
        }
        program.compiled.run(&context, &self.budget, self.each).map_err(|failure| match failure {
            Failure::Budget => "operation cancelled: actual cost limit exceeded".to_string(),
            Failure::Error(why) => {
                // The map lacks the variables that have failed.
                let missing = why.strip_prefix("no such key: ");
                let failed = composed.iter().find(|(name, _)| Some(*name) == missing);
                failed.and_then(|(_, value)| value.as_ref().err()).cloned().unwrap_or(why)
            }
        })
    }
}

fn map<'a>(entries: impl Iterator<Item = (&'a str, Computed)>) -> Computed {
    let mut map = CelMap::<'static>::default().into_inner();
    map.extend(entries.map(|(name, value)| (name.to_string().into(), value)));
    Box::new(CelMap::from(map))
}

fn from_json(value: &Value) -> Computed {
    let scalar = match value {
        Value::String(text) => return Box::new(CelString::from(text.clone())),
        Value::Array(items) => {
            return Box::new(CelList::from(items.iter().map(from_json).collect::<Vec<_>>()));
        }
        Value::Object(fields) => {
            return map(fields.iter().map(|(name, value)| (name.as_str(), from_json(value))));
        }
        Value::Null => Cel::Null,
        Value::Bool(value) => Cel::Bool(*value),
        Value::Number(number) => number
            .as_i64()
            .map_or_else(|| Cel::Float(number.as_f64().unwrap_or_default()), Cel::Int),
    };
    scalar.try_into().expect("the interpreter has these types")
}

/// Converts a value to JSON.
pub fn to_json(value: &Computed) -> Result<Value, String> {
    let converted = Cel::try_from(&**value).ok().as_ref().and_then(convert);
    converted.ok_or_else(|| format!("JSON has no value of the type {}", value.get_type().name()))
}

fn convert(value: &Cel) -> Option<Value> {
    Some(match value {
        Cel::Null => Value::Null,
        Cel::Bool(value) => (*value).into(),
        Cel::Int(number) => (*number).into(),
        Cel::UInt(number) => (*number).into(),
        Cel::Float(number) => (*number).into(),
        Cel::String(text) => text.as_str().into(),
        Cel::Bytes(bytes) => STANDARD.encode(&**bytes).into(),
        Cel::Duration(duration) => format!("{}s", duration.as_seconds_f64()).into(),
        Cel::Timestamp(time) => time.to_rfc3339().replace("+00:00", "Z").into(),
        Cel::List(items) => Value::Array(items.iter().map(convert).collect::<Option<_>>()?),
        Cel::Map(entries) => {
            let name = |key: &Key| key.to_string();
            let entries = entries.map.iter().map(|(key, value)| Some((name(key), convert(value)?)));
            Value::Object(entries.collect::<Option<_>>()?)
        }
        _ => return None,
    })
}
