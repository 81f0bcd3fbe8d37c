//! Tests of the checks of rules when their definition is written, and of expressions over JSON.

use std::sync::Arc;

use serde_json::{Value, json};

use super::super::expression::{Access, Expression, Role, Scope, Variables};
use super::{definition, faults, resource, texts};

fn spec(rule: &Value) -> Value {
    let text = json!({ "type": "string" });
    let pair = json!({ "type": "object", "properties": { "name": text } });
    json!({
        "type": "object",
        "x-kubernetes-validations": [rule],
        "properties": {
            "count": { "type": "integer" },
            "name": text,
            "namespace": { "type": "string", "maxLength": 9 },
            "names": { "type": "array", "items": text },
            "few": { "type": "array", "maxItems": 9, "items": { "type": "string", "maxLength": 9 } },
            "port": { "x-kubernetes-int-or-string": true },
            "free": { "x-kubernetes-preserve-unknown-fields": true },
            "data": { "type": "string", "format": "byte" },
            "left": pair,
            "right": pair,
        },
    })
}

fn with_spec(spec: Value) -> Value {
    definition(json!({ "type": "object", "properties": { "spec": spec } }))
}

fn refusal(new: &Value, old: Option<&Value>) -> String {
    let mut causes = Vec::new();
    super::super::definition::check(new, old, &mut causes);
    texts(&causes).join("; ")
}

#[test]
fn rules_with_wrong_types_or_high_costs_are_refused() {
    for (rule, error) in [
        (
            "self.cuont > 0",
            "ERROR: <input>:1:5: undefined field 'cuont'\n | self.cuont > 0\n | ....^",
        ),
        ("has(self.free)", "undefined field 'free'"),
        ("self.count == 'a'", "no matching overload for '_==_' applied to '(int, string)'"),
        ("self.name != null", "no matching overload for '_!=_' applied to '(string, null)'"),
        ("self.left == self.right", "no matching overload for '_==_'"),
        ("self.count.size() > 0", "no matching overload for 'size' applied to 'int.()'"),
        ("self.count.all(x, x)", "type 'int' cannot be range of a comprehension"),
        ("self.few.all(i, v, v)", "expected type 'bool' but found 'string'"),
        ("self.name.a == 1", "type 'string' does not support field selection"),
        ("other.a", "undeclared reference to 'other'"),
        ("self.name.shout()", "undeclared reference to 'shout'"),
        ("self.count", "cel expression must evaluate to a bool"),
        ("self.port in [1, 'a']", "expected type 'int' but found 'string'"),
        ("self.name.matches('(')", "invalid matches argument"),
        ("duration('1d') > duration('1h')", "invalid duration argument"),
        ("self.names.all(a, self.names.exists_one(b, a == b))", "by factor of more than 100x"),
        (
            "self.names.all(a, a.startsWith('a') || a == 'b' || a == 'c' || a == 'd')",
            "by factor of 1.153433x",
        ),
    ] {
        let found = refusal(&with_spec(spec(&json!({ "rule": rule }))), None);
        assert!(found.contains(error), "{rule}: {found}");
    }
    for (field, value, error) in [
        ("messageExpression", json!("self.count"), "messageExpression must evaluate to a string"),
        (
            "messageExpression",
            json!("'a' + string(self.count)"),
            "estimated messageExpression cost",
        ),
        ("fieldPath", json!(".absent"), "must be a valid path"),
        ("reason", json!("Wrong"), "Unsupported value"),
        ("optionalOldSelf", json!(true), "may not be set if oldSelf is not used"),
    ] {
        let found = refusal(&with_spec(spec(&json!({ "rule": "true", field: value }))), None);
        assert!(found.contains(error), "{field}: {found}");
    }
    let each =
        json!({ "type": "integer", "x-kubernetes-validations": [{ "rule": "self == oldSelf" }] });
    let found = refusal(&with_spec(json!({ "type": "array", "items": each })), None);
    assert!(found.contains("oldSelf cannot be used on the uncorrelatable portion"), "{found}");
}

#[test]
fn valid_rules_are_accepted_and_hold() {
    let object = json!({
        "count": 2, "name": "a", "namespace": "n", "few": ["a", "b"], "port": "http", "data": "AAE=",
    });
    for rule in [
        "self.few.all(a, self.few.exists_one(b, a == b))",
        "self.namespace == 'n' && self.__namespace__ == 'n' && self.?__namespace__.hasValue()",
        "type(self.port) == string ? self.port != '' : self.port > 0",
        "self.?left.name.orValue('x') == 'x' && self.few[?5].or(self.few.first()).value() == 'a'",
        "self.few.map(a, a + 'x').filter(a, a != 'ax') == ['bx'] && self.few.last().value() == 'b'",
        "self.few.transformMap(i, v, v)[1] == 'b' && self.few.sortBy(a, a).size() == 2",
        "'%s %d'.format([self.name, self.count]) == 'a 2' && self.count < 2.5",
        "size(self.data) == 2 && sign(quantity('1')) == 1 && [self.?count].unwrapOpt() == [2]",
        "!format.dns1123Label().validate(self.__namespace__).hasValue() && [[], [1]].size() == 2",
    ] {
        let spec = spec(&json!({ "rule": rule, "fieldPath": ".left['name']" }));
        assert_eq!(refusal(&with_spec(spec.clone()), None), "", "{rule}");
        assert_eq!(faults(&resource(spec), &object, None), [""; 0], "{rule}");
    }
}

#[test]
fn stored_definition_keeps_a_faulty_rule_but_gets_no_new_one() {
    let old = with_spec(spec(&json!({ "rule": "self.absent > 0" })));
    let mut new = old.clone();
    new["spec"]["names"]["shortNames"] = json!(["bi"]);
    assert_eq!(refusal(&new, Some(&old)), "");
    let other = with_spec(spec(&json!({ "rule": "self.missing > 0" })));
    assert!(refusal(&other, Some(&old)).contains("undefined field 'missing'"));
}

#[test]
fn columns_and_text_of_rules_have_limits() {
    let long = json!({ "rule": format!("'{}' != ''", "a".repeat(90_000)) });
    let found = refusal(&with_spec(json!({ "x-kubernetes-validations": vec![long; 6] })), None);
    assert!(found.contains("at most 512 KiB"), "{found}");
    let mut wide = with_spec(json!({ "type": "object" }));
    let column = json!({ "name": "a", "type": "string", "jsonPath": ".spec" });
    wide["spec"]["versions"][0]["additionalPrinterColumns"] = vec![column; 101].into();
    assert!(refusal(&wide, None).contains("at most 100 columns"));
    let mut renamed = wide.clone();
    renamed["spec"]["names"]["shortNames"] = json!(["bi"]);
    assert_eq!(refusal(&renamed, Some(&wide)), "");
}

#[test]
fn type_that_doubles_with_each_macro_is_checked_quickly() {
    let text = format!("[1]{}.size() == 1", ".map(x, {x: x})".repeat(60));
    assert!(Expression::compile(&text, &[]).is_ok());
}

#[test]
fn expression_reads_json_and_returns_json() {
    let mut variables = Variables::new();
    variables.set("pods", &json!([{ "name": "a", "cpu": "500m" }, { "name": "b", "cpu": "2" }]));
    let evaluate = |text| Expression::compile(text, &["pods"])?.evaluate(&variables);
    let large =
        "pods.filter(p, quantity(p.cpu).isGreaterThan(quantity('1'))).map(p, {'name': p.name})";
    assert_eq!(evaluate(large), Ok(json!([{ "name": "b" }])));
    assert_eq!(evaluate("pods[0].memory"), Err("no such key: memory".to_string()));
    assert!(evaluate("nodes").unwrap_err().contains("undeclared reference to 'nodes'"));
    assert!(Expression::compile("1", &[]).unwrap().holds(&variables).is_err());
}

#[test]
fn variable_of_a_policy_fails_only_where_it_is_read() {
    let mut scope = Scope::of_policy(false);
    scope.define("limit", "quantity(object.limit)").unwrap();
    scope.define("broken", "object.absent").unwrap();
    scope.define("isLow", "variables.limit.isLessThan(quantity('2'))").unwrap();
    let mut variables = Variables::new();
    variables.set("object", &json!({ "limit": "1" }));
    let authorize =
        |access: &Access| (access.verb == "get" && access.resource == "pods", String::new());
    variables.set_authorizer(Arc::new(authorize), Access::default());
    let evaluate =
        |text| scope.evaluation(&variables).evaluate(&scope.compile(text, Role::Condition)?);
    for text in [
        "variables.isLow || variables.broken == 1",
        "has(variables.isLow) && variables.?isLow.value()",
        "authorizer.group('').resource('pods').check('get').allowed()",
        "!authorizer.requestResource.check('get').allowed()",
    ] {
        assert_eq!(evaluate(text), Ok(json!(true)), "{text}");
    }
    for (text, error) in [
        ("variables.broken == 1", "variable \"broken\" fails to evaluate: no such key: absent"),
        ("variables.other", "undefined field 'other'"),
        ("params.a == 1", "undeclared reference to 'params'"),
        ("object.limit", "must evaluate to bool but got dyn"),
    ] {
        assert!(evaluate(text).unwrap_err().contains(error), "{text}: {:?}", evaluate(text));
    }
}
