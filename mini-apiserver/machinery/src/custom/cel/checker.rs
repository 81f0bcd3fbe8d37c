//! Finds the type and the greatest cost of an expression (cel-go 0.26 `checker/checker.go`).

mod loops;

use std::collections::BTreeSet;

use cel::common::ast::{CallExpr, EntryExpr, Expr, LiteralValue, operators};
use cel::parser::Expression;

use super::estimate::{self, Entry, Facts, LIST_COST, MAP_COST, Place, Step};
use super::functions::{self, Signature};
use super::names::is_reserved;
use super::types::{self, Bindings, Declared, Ty};

/// The names of types that an expression can use as values.
const TYPES: &str = "bool bytes double int list map null_type optional_type string type uint";
/// The beginnings of the names of further types.
const PACKAGES: [&str; 3] = ["google.protobuf.", "kubernetes.", "net."];
/// The variable of a policy whose fields are other expressions.
pub const COMPOSED: &str = "variables";

/// The variables that an expression can read.
#[derive(Clone, Copy)]
pub struct Declarations<'a> {
    /// Returns the type of a variable. For those of a policy, the name is `variables.NAME`.
    pub find: &'a (dyn Fn(&str) -> Option<Ty> + Sync),
    /// The sizes of `self` and its parts.
    pub root: &'a Declared,
}

/// The result of a check.
pub struct Checked {
    pub ty: Ty,
    pub cost: u64,
    /// The names of the variables of a policy that the expression reads.
    pub composed: BTreeSet<String>,
    /// The errors, each with the id of its expression.
    pub errors: Vec<(u64, String)>,
    /// The calls that parse a literal text: id of the text, function and text.
    pub literals: Vec<(u64, String, String)>,
}

/// Checks an expression whose macros with two variables are still calls.
pub fn check(expression: &Expression, declarations: Declarations<'_>) -> Checked {
    let mut checker = Checker {
        declarations,
        bindings: Bindings::default(),
        locals: Vec::new(),
        formats: 0,
        mixtures: Vec::new(),
        errors: Vec::new(),
        literals: Vec::new(),
        composed: BTreeSet::new(),
    };
    let facts = checker.check(expression);
    let ty = checker.bindings.resolve(&facts.ty).replace(&|_| Ty::Dyn);
    let Checker { errors, mixtures, literals, composed, .. } = checker;
    let errors = if errors.is_empty() { mixtures } else { errors };
    Checked { ty, cost: facts.cost, composed, errors, literals }
}

struct Checker<'a> {
    declarations: Declarations<'a>,
    bindings: Bindings,
    /// The variables of the enclosing loops.
    locals: Vec<(&'a str, Facts<'a>)>,
    /// The number of enclosing calls of `format`, whose lists may mix types.
    formats: usize,
    /// The errors of literals that mix types. They count only if there are no others.
    mixtures: Vec<(u64, String)>,
    errors: Vec<(u64, String)>,
    literals: Vec<(u64, String, String)>,
    composed: BTreeSet<String>,
}

/// Returns a name such as `a.b.c`, if the expression is one.
fn qualified_name(expression: &Expression) -> Option<String> {
    match &expression.expr {
        Expr::Ident(name) => Some(name.trim_start_matches('.').to_string()),
        Expr::Select(select) if !select.test => {
            Some(qualified_name(&select.operand)? + "." + &select.field)
        }
        _ => None,
    }
}

fn mismatch(wanted: &Ty, found: &Ty) -> String {
    format!("expected type '{wanted}' but found '{found}'")
}

impl<'a> Checker<'a> {
    fn computed(&self, ty: Ty, cost: u64) -> Facts<'a> {
        let place = Place::Computed(self.declarations.root);
        Facts { ty, cost, place, own_size: None, entry: None, literal: None }
    }

    fn fail(&mut self, id: u64, why: String) -> Facts<'a> {
        self.errors.push((id, why));
        self.computed(Ty::Dyn, 0)
    }

    fn undeclared(&mut self, id: u64, name: &str) -> Facts<'a> {
        self.fail(id, format!("undeclared reference to '{name}' (in container '')"))
    }

    fn expect(&mut self, id: u64, wanted: &Ty, found: &Ty) {
        if !self.bindings.unify(std::slice::from_ref(wanted), std::slice::from_ref(found)) {
            self.fail(id, mismatch(wanted, found));
        }
    }

    fn check(&mut self, expression: &'a Expression) -> Facts<'a> {
        let id = expression.id;
        let mut facts = match &expression.expr {
            Expr::Literal(literal) => self.literal(literal),
            Expr::Ident(name) => self.variable(name).unwrap_or_else(|| self.undeclared(id, name)),
            Expr::Select(select) => {
                match qualified_name(expression).and_then(|name| self.variable(&name)) {
                    Some(variable) => variable,
                    None => self.select(id, &select.operand, &select.field, select.test),
                }
            }
            Expr::Call(call) => self.call(id, call),
            Expr::List(list) => {
                let optional: BTreeSet<_> = list.optional_indices.iter().collect();
                let items = list.elements.iter().enumerate();
                let items = items.map(|(index, item)| (item, optional.contains(&index)));
                let (ty, cost, value) = self.elements(items);
                let facts =
                    self.computed(Ty::Named("list", vec![ty]), cost.saturating_add(LIST_COST));
                let own_size = Some(list.elements.len() as u64);
                Facts { own_size, entry: Some(Entry { key: 1, value }), ..facts }
            }
            Expr::Map(map) => {
                let entries = map.entries.iter().filter_map(|entry| match &entry.expr {
                    EntryExpr::MapEntry(entry) => Some(entry),
                    EntryExpr::StructField(_) => None,
                });
                let keys = self.elements(entries.clone().map(|entry| (&entry.key, false)));
                let values = self.elements(entries.map(|entry| (&entry.value, entry.optional)));
                let cost = keys.1.saturating_add(values.1).saturating_add(MAP_COST);
                let facts = self.computed(Ty::Named("map", vec![keys.0, values.0]), cost);
                let own_size = Some(map.entries.len() as u64);
                Facts { own_size, entry: Some(Entry { key: keys.2, value: values.2 }), ..facts }
            }
            Expr::Struct(of) if of.type_name.starts_with(PACKAGES[0]) => self.computed(Ty::Dyn, 40),
            Expr::Struct(of) => self.undeclared(id, &of.type_name),
            Expr::Comprehension(over) => self.comprehension(over),
            Expr::Unspecified => self.computed(Ty::Dyn, 0),
        };
        facts.ty = self.bindings.resolve(&facts.ty);
        facts
    }

    fn literal(&self, literal: &LiteralValue) -> Facts<'a> {
        let (ty, size, literal) = match literal {
            LiteralValue::Boolean(_) => ("bool", 1, None),
            LiteralValue::Bytes(bytes) => ("bytes", bytes.len() as u64, None),
            LiteralValue::Double(_) => ("double", 1, None),
            LiteralValue::Int(number) => ("int", 1, Some(*number.inner() as u64)),
            LiteralValue::Null => ("null", 1, None),
            LiteralValue::String(text) => {
                let length = text.chars().count() as u64;
                ("string", length, Some(length))
            }
            LiteralValue::UInt(_) => ("uint", 1, None),
        };
        Facts { own_size: Some(size), literal, ..self.computed(Ty::of(ty), 0) }
    }

    fn variable(&mut self, name: &str) -> Option<Facts<'a>> {
        let name = name.trim_start_matches('.');
        let first = name.split('.').next().unwrap_or_default();
        if let Some((_, local)) = self.locals.iter().rfind(|(local, _)| *local == first) {
            return (first == name).then(|| Facts {
                cost: local.cost.max(1),
                literal: None,
                ..local.clone()
            });
        }
        let is_type = TYPES.split(' ').any(|ty| ty == name)
            || PACKAGES.iter().any(|package| name.starts_with(package))
                && (self.declarations.find)(first).is_none();
        let ty = (self.declarations.find)(name).or_else(|| is_type.then(|| Ty::of("type")))?;
        if let Some((COMPOSED, field)) = name.split_once('.') {
            self.composed.insert(field.to_string());
        }
        Some(Facts { place: Place::Declared(self.declarations.root), ..self.computed(ty, 1) })
    }

    fn select(&mut self, id: u64, operand: &'a Expression, name: &str, is_test: bool) -> Facts<'a> {
        let operand = self.check(operand);
        let ty = self.field(id, &operand.ty, name);
        if is_test {
            return self.computed(Ty::of("bool"), operand.cost);
        }
        let has_fields = matches!(operand.ty, Ty::Object(_)) || operand.ty.name() == "map";
        let cost = operand.cost.saturating_add(has_fields.into());
        Facts { place: operand.place.below(Step::Field(name)), ..self.computed(ty, cost) }
    }

    /// Returns the type of a field. That of an optional value is optional.
    fn field(&mut self, id: u64, of: &Ty, name: &str) -> Ty {
        match of {
            Ty::Named("optional_type", inner) => self.field(id, &inner[0], name).optional(),
            Ty::Named("map", parts) => parts[1].clone(),
            Ty::Dyn | Ty::Var(_) => Ty::Dyn,
            Ty::Object(object) => {
                let escaped = is_reserved(name).then(|| format!("__{name}__"));
                let field = object.fields.get(name).or_else(|| object.fields.get(&escaped?));
                let composed = || match object.name.strip_prefix("kubernetes.") {
                    Some(COMPOSED) => self.variable(&format!("{COMPOSED}.{name}")),
                    _ => None,
                };
                let ty = field.map(|field| field.ty.clone());
                let ty = ty.or_else(|| { composed }().map(|variable| variable.ty));
                ty.unwrap_or_else(|| self.fail(id, format!("undefined field '{name}'")).ty)
            }
            other => self.fail(id, format!("type '{other}' does not support field selection")).ty,
        }
    }

    /// Returns the common type, the cost and the greatest size of the elements of a literal.
    fn elements(
        &mut self,
        elements: impl Iterator<Item = (&'a Expression, bool)>,
    ) -> (Ty, u64, u64) {
        let (mut common, mut cost, mut size) = (None::<Ty>, 0_u64, 0);
        for (element, is_optional) in elements {
            let facts = self.check(element);
            (cost, size) = (cost.saturating_add(facts.cost), size.max(facts.size()));
            let ty = match (is_optional, facts.ty) {
                (true, Ty::Named("optional_type", mut inner)) => inner.remove(0),
                (false, ty) | (_, ty @ Ty::Dyn) => ty,
                (true, ty) => self.fail(element.id, mismatch(&ty.clone().optional(), &ty)).ty,
            };
            let Some(known) = common.take() else {
                common = Some(ty);
                continue;
            };
            let is_fit =
                self.bindings.unify(std::slice::from_ref(&known), std::slice::from_ref(&ty));
            let (known, ty) = (self.bindings.resolve(&known), self.bindings.resolve(&ty));
            let is_open = [&known, &ty].iter().any(|ty| ty.has_var(&|_| true));
            if known != ty && !(is_fit && is_open) && self.formats == 0 {
                self.mixtures.push((element.id, mismatch(&known, &ty)));
            }
            common = Some(if is_fit { known.most_general(&ty) } else { Ty::Dyn });
        }
        (common.unwrap_or_else(|| Ty::Var(self.bindings.add(1))), cost, size)
    }

    fn call(&mut self, id: u64, call: &'a CallExpr) -> Facts<'a> {
        if let Some(facts) = self.two_variable_macro(call) {
            return facts;
        }
        if let (operators::OPT_SELECT, [operand, name]) = (call.func_name.as_str(), &call.args[..])
            && let Expr::Literal(LiteralValue::String(name)) = &name.expr
        {
            let operand = self.check(operand);
            let ty = self.field(id, &operand.ty, name);
            let ty = if operand.ty.name() == "optional_type" { ty } else { ty.optional() };
            return self.computed(ty, operand.cost.saturating_add(1));
        }
        let qualified = call.target.as_deref().and_then(qualified_name);
        let qualified = qualified.map(|prefix| format!("{prefix}.{}", call.func_name));
        let qualified = qualified.filter(|name| !functions::find(name).is_empty());
        let target = call.target.as_deref().filter(|_| qualified.is_none());
        let name = qualified.as_deref().unwrap_or(call.func_name.trim_start_matches('.'));
        let operands: Vec<&Expression> = target.into_iter().chain(&call.args).collect();
        self.formats += usize::from(name == "format");
        let arguments: Vec<Facts<'a>> =
            operands.iter().map(|operand| self.check(operand)).collect();
        self.formats -= usize::from(name == "format");
        if matches!(name, operators::LOGICAL_AND | operators::LOGICAL_OR) {
            for (operand, argument) in operands.iter().zip(&arguments) {
                self.expect(operand.id, &Ty::of("bool"), &argument.ty);
            }
            return self.computed(Ty::of("bool"), estimate::total(&arguments));
        }
        if matches!(name, "duration" | "timestamp" | "matches")
            && let Some(last) = operands.last()
            && let Expr::Literal(LiteralValue::String(text)) = &last.expr
        {
            self.literals.push((last.id, name.to_string(), text.inner().to_string()));
        }
        self.overload(id, name, target.is_some(), &arguments)
    }

    /// Finds the signatures that fit the arguments of a call.
    fn overload(&mut self, id: u64, name: &str, is_method: bool, of: &[Facts<'a>]) -> Facts<'a> {
        let signatures = functions::find(name);
        if signatures.is_empty() {
            return self.undeclared(id, name);
        }
        let found: Vec<Ty> = of.iter().map(|argument| argument.ty.clone()).collect();
        let (mut fitting, mut result) = (Vec::<&Signature>::new(), None);
        for signature in signatures.iter().filter(|signature| signature.is_method == is_method) {
            let first = self.bindings.add(2);
            let fresh = |ty: &Ty| ty.replace(&|index| Ty::Var(first + index));
            let wanted: Vec<Ty> = signature.arguments.iter().map(fresh).collect();
            if self.bindings.unify(&found, &wanted) {
                let ty = self.bindings.resolve(&fresh(&signature.result));
                result = Some(if result.is_some_and(|other| other != ty) { Ty::Dyn } else { ty });
                fitting.push(signature);
            }
        }
        let Some(ty) = result else {
            let shown = match found.split_first() {
                Some((target, rest)) if is_method => format!("{target}.({})", types::list(rest)),
                _ => format!("({})", types::list(&found)),
            };
            return self
                .fail(id, format!("found no matching overload for '{name}' applied to '{shown}'"));
        };
        let mut facts = self.computed(ty, 0);
        estimate::call(name, &fitting, of, &mut facts);
        facts
    }
}
