//! The types and costs of macros.

use cel::common::ast::{CallExpr, ComprehensionExpr, Expr, LiteralValue};
use cel::parser::Expression;

use super::super::estimate::{Entry, Facts, LIST_COST, MAP_COST, Place, Step};
use super::super::macros;
use super::super::types::Ty;
use super::Checker;

/// The variable for the target of `optMap`. cel-go repeats the target instead, and pays for each use.
const OPTIONAL_TARGET: &str = "@target";

impl<'a> Checker<'a> {
    /// Returns the range of a loop, with its keys or indexes and its values.
    fn range(&mut self, range: &'a Expression) -> [Facts<'a>; 3] {
        let facts = self.check(range);
        let [key, value] = match &facts.ty {
            Ty::Named("list", item) => [Ty::of("int"), item[0].clone()],
            Ty::Named("map", parts) => [parts[0].clone(), parts[1].clone()],
            Ty::Dyn | Ty::Var(_) => [Ty::Dyn, Ty::Dyn],
            other => {
                let why = format!(
                    "expression of type '{other}' cannot be range of a comprehension (must be list, \
                     map, or dynamic)"
                );
                self.fail(range.id, why);
                [Ty::Dyn, Ty::Dyn]
            }
        };
        let part = |ty, place: Place<'a>, size: Option<u64>| {
            let mut part = Facts { place, ..self.computed(ty, 0) };
            part.own_size = part.known_size().or(size);
            part
        };
        let key = part(key, facts.place.below(Step::Key), facts.entry.map(|entry| entry.key));
        let value = part(value, facts.place.below(Step::Element), facts.entry.map(|it| it.value));
        [facts, key, value]
    }

    pub(super) fn comprehension(&mut self, over: &'a ComprehensionExpr) -> Facts<'a> {
        let [range, key, value] = self.range(&over.iter_range);
        let start = self.check(&over.accu_init);
        let is_repeated = over.accu_var == OPTIONAL_TARGET;
        let cost = if is_repeated { start.cost } else { 0 };
        self.locals.push((&over.accu_var, Facts { cost, ..start.clone() }));
        self.locals.push((&over.iter_var, if range.ty.name() == "list" { value } else { key }));
        let (condition, step) = (self.check(&over.loop_cond), self.check(&over.loop_step));
        self.expect(over.loop_cond.id, &Ty::of("bool"), &condition.ty);
        self.expect(over.loop_step.id, &start.ty, &step.ty);
        self.locals.pop();
        let result = self.check(&over.result);
        self.locals.pop();
        let before = if is_repeated { 0 } else { range.cost.saturating_add(start.cost) };
        let once = before.saturating_add(result.cost);
        let steps = range.size().saturating_mul(condition.cost.saturating_add(step.cost));
        let is_binding = matches!(&over.loop_cond.expr, Expr::Literal(LiteralValue::Boolean(goes_on))
            if !*goes_on.inner());
        let (own_size, entry) = match &over.accu_init.expr {
            _ if is_binding => (result.known_size(), result.entry),
            Expr::List(_) => (Some(range.size()), step.entry),
            _ => (None, None),
        };
        Facts { own_size, entry, ..self.computed(result.ty, once.saturating_add(steps)) }
    }

    /// Checks a call such as `all(key, value, condition)`; `None` for other calls.
    pub(super) fn two_variable_macro(&mut self, call: &'a CallExpr) -> Option<Facts<'a>> {
        let [key_name, value_name] = macros::variables(call)?;
        let [range, key, value] = self.range(call.target.as_deref()?);
        self.locals.extend([(key_name, key.clone()), (value_name, value)]);
        let (body, filter) = call.args[2..].split_last()?;
        let (found, filter) = (self.check(body), filter.first().map(|it| (it.id, self.check(it))));
        self.locals.truncate(self.locals.len() - 2);
        let truth = Ty::of("bool");
        // The costs besides range, body and filter are those of the loops that cel-go builds.
        let (ty, once, step) = match call.func_name.as_str() {
            "transformList" => {
                (Ty::Named("list", vec![found.ty.clone()]), LIST_COST + 1, LIST_COST + 2)
            }
            "transformMap" => (Ty::Named("map", vec![key.ty, found.ty.clone()]), MAP_COST + 1, 3),
            "transformMapEntry" => {
                let first = self.bindings.add(2);
                let map = Ty::Named("map", vec![Ty::Var(first), Ty::Var(first + 1)]);
                self.expect(body.id, &map, &found.ty);
                (map, MAP_COST + 1, 2)
            }
            name => {
                self.expect(body.id, &truth, &found.ty);
                let (once, step) = match name {
                    "all" => (1, 3),
                    "exists" => (1, 4),
                    _ => (2, 2),
                };
                (truth.clone(), once, step)
            }
        };
        let mut step = found.cost.saturating_add(step);
        if let Some((id, filter)) = filter {
            self.expect(id, &truth, &filter.ty);
            step = step.saturating_add(filter.cost);
        }
        let cost =
            range.cost.saturating_add(once).saturating_add(range.size().saturating_mul(step));
        let own_size = (ty != truth).then(|| range.size());
        let entry = (ty.name() == "list").then(|| Entry { key: 1, value: found.size() });
        Some(Facts { own_size, entry, ..self.computed(ty, cost) })
    }
}
