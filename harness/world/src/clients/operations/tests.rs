//! Tests of printed operations, from their lines to the violations and the exported history.

use serde_json::json;

use super::*;
use crate::clients::client_history::ClientHistory;
use crate::clients::observers::MemberObservers;
use crate::clients::run_checkers;

/// A line that ends the acts.
const END: &str = "the end";

struct Checked {
    violations: Vec<String>,
    /// The indices of their operations.
    culprits: Vec<usize>,
    notes: String,
    history: Value,
}

fn check<L: AsRef<str>>(lines: &[L]) -> Result<Checked, String> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(async {
        let printed = Printed::new(ClientHistory::new(None));
        let (mut operations, mut end) =
            (Operations::new(0, printed.clone()), printed.history.moment());
        for line in lines.iter().map(AsRef::as_ref) {
            end = if line == END { printed.history.moment() } else { end };
            operations.read(line)?;
        }
        let notes = printed.check(end).0.join("\n");
        let violations = run_checkers::violations(&printed.history, &MemberObservers::default());
        let (all, mut json) = (printed.finish(), Vec::new());
        all.write_json(&mut json).expect("memory");
        let history = serde_json::from_slice(&json).expect("JSON");
        let culprits = (0..).zip(&all.operations).filter(|(_, it)| it.is_culprit);
        Ok(Checked {
            violations: violations.into_iter().map(|it| it.text).collect(),
            culprits: culprits.map(|(index, _)| index).collect(),
            notes,
            history,
        })
    })
}

fn line(kind: &str, f: &str, value: &str) -> String {
    format!(r#"{{"type": "{kind}", "f": "{f}", "value": {value}}}"#)
}

/// Returns the two lines of each operation, which has an `f`, the `type` of its end and a value.
fn lines(operations: &[(&str, &str, &str)]) -> Vec<String> {
    let both = |(f, end, value): &(&str, &str, &str)| match *f {
        END => vec![END.to_owned()],
        _ => {
            vec![line("invoke", f, if *f == "read" { "null" } else { value }), line(end, f, value)]
        }
    };
    operations.iter().flat_map(both).collect()
}

fn passes(operations: &[(&str, &str, &str)]) -> bool {
    check(&lines(operations)).expect("valid lines").violations.is_empty()
}

#[test]
fn read_has_to_see_a_write_that_has_ended() {
    let sees = |end, value| passes(&[("write", end, "1"), ("read", "ok", value)]);
    let seen = ["ok", "fail", "info"].map(|end| [sees(end, "\"1\""), sees(end, "null")]);
    assert_eq!(seen, [[true, false], [false, true], [true, true]]);
    assert!(sees("ok", "1.0") && !sees("ok", "1.5"));
}

#[test]
fn cas_succeeds_only_with_the_old_value() {
    let follows = |second| passes(&[("cas", "ok", "[null, 1]"), ("cas", "ok", second)]);
    assert_eq!([follows("[1, 2]"), follows("[2, 3]")], [true, false]);
}

#[test]
fn last_read_after_the_acts_decides_a_set() {
    let adds =
        [("add", "ok", "1"), ("add", "info", "2"), ("add", "fail", "3"), ("read", "ok", "[]")];
    let with = |more: &[_]| {
        check(&lines(&[&adds[..], &[(END, "", "")], more].concat())).expect("valid lines")
    };
    assert_eq!(
        with(&[("read", "ok", "[]")]).violations,
        ["the set has lost 1 of 1 acknowledged elements: 1"]
    );
    assert!(with(&[("read", "ok", "[1, 3]")]).violations[0].ends_with("1 in all: 3"));
    let late = with(&[
        ("read", "ok", "[]"),
        ("read", "ok", "[\"1\", 2]"),
        ("add", "ok", "4"),
        ("read", "fail", "null"),
    ]);
    assert!(
        late.violations.is_empty() && late.notes.ends_with("checked in the set: 1"),
        "{}",
        late.notes
    );
    for (more, note) in
        [(&[][..], "no read of the set has succeeded"), (&[("read", "ok", "3")], "no list")]
    {
        let checked = with(more);
        assert!(checked.violations.is_empty() && checked.notes.contains(note), "{}", checked.notes);
    }
}

#[test]
fn operations_of_a_violation_are_marked() {
    let culprits = |all: &[_]| check(&lines(all)).expect("valid lines").culprits;
    let (list, text) = (r#"{"a": [1, "],"]}"#, r#""a,\"b""#);
    let adds = [("add", "ok", list), ("add", "ok", "2"), ("add", "ok", text), (END, "", "")];
    let read = format!("[{text}, {list}]");
    assert_eq!(culprits(&[&adds[..], &[("read", "ok", &*read)]].concat()), [1, 3]);
    assert_eq!(culprits(&[("write", "ok", "1"), ("read", "ok", "1"), ("read", "ok", "2")]), [0, 2]);
}

#[test]
fn unknown_operation_is_exported_and_leaves_its_key_unchecked() {
    let all = [("txn", "info", r#"[["w", "x", 2]]"#), ("write", "ok", "1"), ("read", "ok", "2")];
    let checked =
        check(&[lines(&all), vec![line("invoke", "read", "null")]].concat()).expect("valid lines");
    assert!(checked.violations.is_empty() && checked.notes.contains("`txn`"), "{}", checked.notes);
    let entry = |index: u32, process: u32, kind, f, value| json!({ "index": index, "time": 0, "process": process, "type": kind, "f": f, "value": value });
    let txn = json!([["w", "x", 2]]);
    // As in Jepsen, a process ends with an operation whose result is unknown.
    let expected = json!([
        entry(0, 0, "invoke", "txn", txn.clone()),
        entry(1, 0, "info", "txn", txn),
        entry(2, 1, "invoke", "write", json!(1)),
        entry(3, 1, "ok", "write", json!(1)),
        entry(4, 1, "invoke", "read", Value::Null),
        entry(5, 1, "ok", "read", json!(2)),
        entry(6, 1, "invoke", "read", Value::Null),
    ]);
    assert_eq!(checked.history, expected);

    let on = |key: &str, all| {
        Vec::from_iter(
            lines(all).iter().map(|it| it.replace('}', &format!(r#", "key": "{key}"}}"#))),
        )
    };
    let stale = |key| {
        [
            on("a", &[("delete", "ok", "null")]),
            on(key, &[("write", "ok", "1"), ("read", "ok", "null")]),
        ]
        .concat()
    };
    assert_eq!(
        ["a", "b"].map(|key| check(&stale(key)).expect("valid lines").violations.len()),
        [0, 1]
    );
}

#[test]
fn malformed_operation_is_refused_with_its_line() {
    let (write, read) = (line("invoke", "write", "1"), line("invoke", "read", "null"));
    let ok = line("ok", "write", "1");
    for (lines, expected) in [
        (vec![&*ok], "no line with the type invoke"),
        (vec![&read, &ok], "does not end the open operation"),
        (vec![&write, &line("invoke", "write", "2"), &ok], "does not end the open operation"),
        (vec![&line("invoke", "add", "1"), &line("ok", "add", "2")], "does not end the open"),
        (vec![&line("invoke", "add", "1"), &line("fail", "add", "2")], "does not end the open"),
        (
            vec![&write, &line("invoke", "cas", "[1, 2]"), &line("ok", "cas", "[1, 3]")],
            "does not end the open operation",
        ),
        (vec![&write, &ok.replace("\"value", "\"key")], "does not end the open operation"),
        (
            vec![&read, r#"{"type": "ok", "f": "read", "result": 1}"#],
            "`value` in place of `result`",
        ),
        (vec![r#"{"type": "invoke", "f": "read", "k": "a"}"#], "`key` in place of `k`"),
        (vec![&line("invoke", "read", "[3, null]")], "not as a pair"),
        (vec![&line("invoke", "add", "null")], "`value` is missing"),
        (vec![&line("invoke", "cas", "[1]")], "[OLD, NEW]"),
        (vec![r#"{"type": "invoke", "f": 1}"#], "`f` has to be text"),
        (vec![&write[..40]], "one line of JSON"),
        ([&*write, &ok].repeat(INSTANT_MAX), "flush the output"),
    ] {
        let error = check(&lines).err().expect(expected);
        assert!(error.contains(expected) && error.ends_with(lines[lines.len() - 1]), "{error}");
    }
}

#[test]
fn other_lines_are_log_and_other_forms_are_named() {
    for (line, form) in [
        (r#"{"level": "info", "f": "main.go"}"#, ""),
        (r#"{"type": "begin", "f": "read"}"#, ""),
        (r#"{"type": "info", "f": "start-partition", "process": "nemesis"}"#, ""),
        ("{:type :invoke, :f :read, :value nil}", "EDN"),
        ("{'type': 'invoke', 'f': 'read'}", "a dictionary of Python"),
        (r#"12:00 {"type": "invoke", "f": "read"}"#, "JSON behind other text"),
        (r#"[{"type": "invoke", "f": "read"}]"#, "a list of JSON objects"),
        (r#"{"type": "invoke", "op": "read"}"#, "JSON without `f`"),
        (r#"{"type": ":invoke", "f": ":read"}"#, "JSON with a colon"),
    ] {
        let Checked { notes, history, .. } = check(&[line]).expect(line);
        assert_eq!((history, notes.contains("look like")), (json!([]), !form.is_empty()), "{line}");
        assert!(notes.contains(form), "{notes}");
    }
}
