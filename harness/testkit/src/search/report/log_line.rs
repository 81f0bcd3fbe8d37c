//! Reads the level, the message and the error of a line in a program's log: JSON, logfmt, klog, or text with a level.

use serde_json::Value;

use crate::text::abridge;

/// The number of characters of a line that a report shows.
const LENGTH_MAX: usize = 200;
/// The number of words among which a level stands: a date, a time, a thread and a logger come before it.
const HEAD_WORDS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// A frame of a stack, or a line for debugging.
    Detail,
    Info,
    Warning,
    Error,
}

/// A line without its time, its stack and its other fields. It keeps its line of code.
#[derive(Clone, Debug)]
pub(crate) struct LogLine {
    pub level: Level,
    pub text: String,
}

impl LogLine {
    pub fn parse(line: &str) -> Self {
        let read = json(line).or_else(|| klog(line)).or_else(|| logfmt(line));
        let (level, text) = match read.or_else(|| with_level(line)) {
            Some((Level::Error, message)) => (Level::Error, format!("error: {message}")),
            Some((Level::Warning, message)) => (Level::Warning, format!("warning: {message}")),
            Some(other) => other,
            None => (guess(line), line.to_owned()),
        };
        let text = abridge(&text.replace(char::is_control, " "), LENGTH_MAX);
        LogLine { level, text }
    }

    /// Returns what the repetitions of a line have in common.
    pub fn kind(&self) -> String {
        let words = self.text.split(|c: char| !c.is_alphanumeric());
        words.filter(|word| !word.contains(|c: char| c.is_ascii_digit())).collect()
    }
}

fn level(word: &str) -> Option<Level> {
    Some(match word.trim_matches(|c: char| !c.is_ascii_alphabetic()).to_lowercase().as_str() {
        "error" | "err" | "fatal" | "panic" | "dpanic" | "critical" | "severe" => Level::Error,
        "warn" | "warning" => Level::Warning,
        "info" | "notice" => Level::Info,
        "debug" | "trace" => Level::Detail,
        _ => return None,
    })
}

fn guess(line: &str) -> Level {
    // Go prints a frame as a call, and then its place with an indentation.
    let is_call = line.ends_with(')') && !line.split('(').next().unwrap_or_default().contains(' ');
    // zap and pkg/errors print only the function's name, with the path of its package.
    let is_function = !line.contains([' ', ':'])
        && (line.contains(".(")
            || (line.contains('/') && line.contains('.'))
            || ["main.", "runtime."].iter().any(|it| line.starts_with(it)));
    let is_frame =
        is_function || line.starts_with("created by ") || (is_call && !line.starts_with('('));
    let lower = line.to_lowercase();
    if line.is_empty() || line.starts_with([' ', '\t']) || is_frame {
        Level::Detail
    } else if ["error", "exception", "panic", "failed", "fatal"].iter().any(|it| lower.contains(it))
    {
        Level::Error
    } else {
        Level::Info
    }
}

fn join(message: &str, error: Option<String>, caller: Option<String>) -> String {
    let text = error.map_or_else(|| message.to_owned(), |error| format!("{message}: {error}"));
    caller.into_iter().fold(text, |text, caller| format!("{text} ({caller})"))
}

/// Returns the first of these fields, also below `fields`, where `tracing` has them.
fn field(object: &Value, names: &[&str]) -> Option<String> {
    let mut values = names.iter().flat_map(|name| [&object[name], &object["fields"][name]]);
    let value = values.find(|it| !it.is_null())?;
    let text = value.as_str().or(value["message"].as_str());
    Some(text.map_or_else(|| value.to_string(), str::to_owned))
}

fn error_of(object: &Value) -> Option<String> {
    field(object, &["error", "err", "exception", "exc_info"])
}

fn json(line: &str) -> Option<(Level, String)> {
    let object: Value = serde_json::from_str(line).ok().filter(Value::is_object)?;
    let (message, error) = (field(&object, &["msg", "message", "event"]), error_of(&object));
    let named = field(&object, &["level", "severity", "levelname", "lvl", "log.level"]);
    // klog gives only lines of information a verbosity.
    let default = if error.is_some() && object["v"].is_null() { Level::Error } else { Level::Info };
    let level = named.and_then(|it| level(&it));
    match message {
        Some(message) => {
            Some((level.unwrap_or(default), join(&message, error, field(&object, &["caller"]))))
        }
        None => Some((level?, line.to_owned())),
    }
}

/// Returns the value of ` KEY=VALUE` or ` KEY="VALUE"`.
fn pair(line: &str, keys: &[&str]) -> Option<String> {
    let line = format!(" {line}");
    let rest = keys.iter().find_map(|key| Some(line.split_once(&format!(" {key}="))?.1))?;
    let quoted = serde_json::Deserializer::from_str(rest).into_iter::<String>().next();
    quoted.and_then(Result::ok).or_else(|| rest.split(' ').next().map(str::to_owned))
}

/// Reads `E0101 00:00:01.000000 1 file.go:12] "message" err="error" key="value"`.
fn klog(line: &str) -> Option<(Level, String)> {
    let (head, rest) = line.split_once("] ")?;
    let (letter, date) = head.split(' ').next()?.split_at_checked(1)?;
    let level = match letter {
        _ if date.len() != 4 || !date.bytes().all(|it| it.is_ascii_digit()) => return None,
        "E" | "F" => Level::Error,
        "W" => Level::Warning,
        _ => Level::Info,
    };
    let message = serde_json::Deserializer::from_str(rest).into_iter::<String>().next();
    Some(match (message, pair(rest, &["err", "error"])) {
        (Some(Ok(message)), error @ Some(_)) => {
            (level, join(&message, error, head.rsplit(' ').next().map(str::to_owned)))
        }
        _ => (level, rest.to_owned()),
    })
}

fn logfmt(line: &str) -> Option<(Level, String)> {
    let level = level(&pair(line, &["level", "lvl"])?)?;
    let (error, caller) = (pair(line, &["err", "error"]), pair(line, &["caller", "source"]));
    Some((
        level,
        pair(line, &["msg"]).map_or_else(|| line.to_owned(), |it| join(&it, error, caller)),
    ))
}

/// Reads a line with a level near its beginning: in capitals, in brackets, or after a time. zap ends such a line with its fields as JSON.
fn with_level(line: &str) -> Option<(Level, String)> {
    let has_time = line.starts_with(|c: char| c.is_ascii_digit());
    let after_time =
        line.split_whitespace().find(|it| !it.starts_with(|c: char| c.is_ascii_digit()));
    let is_level = |word: &&str| {
        let stands_out = !word.contains(char::is_lowercase) || word.starts_with('[');
        (stands_out || (has_time && after_time == Some(word))) && level(word).is_some()
    };
    let word = line.split_whitespace().take(HEAD_WORDS).find(is_level)?;
    let rest = line.split_once(word)?.1.trim_start_matches([' ', ']', ':', '-']);
    let fields = rest.find(" {\"").map(|start| rest.split_at(start));
    let message = fields.and_then(|(message, fields)| {
        Some(join(message, error_of(&serde_json::from_str(fields).ok()?), None))
    });
    Some((level(word)?, message.unwrap_or_else(|| rest.to_owned())))
}

#[test]
fn structured_line_keeps_its_message_and_its_error() {
    let stack = "x".repeat(500);
    let long =
        format!(r#"{{"level":"error","a":"{stack}","msg":"m","error":"e\nf","stack":"{stack}"}}"#);
    for (line, level, text) in [
        (&*long, Level::Error, "error: m: e f"),
        (r#"{"level":"WARN","fields":{"message":"m"}}"#, Level::Warning, "warning: m"),
        (
            r#"2017-01-01T00:00:01Z ERROR a b {"id": "1", "error": "e"}"#,
            Level::Error,
            "error: a b: e",
        ),
        (
            r#"E0101 00:00:01.0 1 a.go:1] "m" err="e \"x\"" k="v""#,
            Level::Error,
            r#"error: m: e "x" (a.go:1)"#,
        ),
        (r#"{"caller":"a.go:7","level":"error","msg":"m"}"#, Level::Error, "error: m (a.go:7)"),
        (r#"{"v":0,"msg":"m","err":"e"}"#, Level::Info, "m: e"),
        (r#"{"level":"info","error":"e"}"#, Level::Info, r#"{"level":"info","error":"e"}"#),
        ("level=info op=retry error=e", Level::Info, "level=info op=retry error=e"),
        ("2017-01-01T00:00:01Z info no error", Level::Info, "no error"),
        (r#"I0101 00:00:01.0 1 a.go:1] "no error" k="v""#, Level::Info, r#""no error" k="v""#),
        (r#"time="1" level=warning msg="a b" err=e"#, Level::Warning, "warning: a b: e"),
        (
            "[2017-01-01 00:00:01,641] kopf.objects [ERROR   ] [d/a] m",
            Level::Error,
            "error: [d/a] m",
        ),
        ("main.reconcile(0xc000, {0x1, 0x2})", Level::Detail, "main.reconcile(0xc000, {0x1, 0x2})"),
        ("  raise HTTPError(answer)", Level::Detail, "  raise HTTPError(answer)"),
        ("pykube.HTTPError: it exists", Level::Error, "pykube.HTTPError: it exists"),
        ("started", Level::Info, "started"),
    ] {
        let read = LogLine::parse(line);
        assert_eq!((read.level, read.text), (level, text.to_owned()), "{line}");
    }
}

#[test]
fn frames_of_go_are_not_errors() {
    for frame in [
        "example.com/operator/log.(*Wrapper).ErrorEvent",
        "k8s.io/apimachinery/pkg/util/runtime.HandleError",
        "runtime.gopanic",
        "created by main.retryOnError in goroutine 1",
        "\t/src/errors.go:62 +0x1d",
    ] {
        assert_eq!(LogLine::parse(frame).level, Level::Detail, "{frame}");
    }
    assert_eq!(LogLine::parse("java.lang.NullPointerException").level, Level::Error);
}

#[cfg(test)]
proptest::proptest! {
    #[test]
    fn any_line_becomes_one_short_printable_line(
        line in r#"(E0101 |\] |level=|msg=| err=|ERROR|warn| \{"|"msg":|[{}"\\ 0\[é\n]|.{0,40}){0,20}"#,
    ) {
        let text = LogLine::parse(&line).text;
        proptest::prop_assert!(!text.contains(char::is_control));
        proptest::prop_assert!(text.chars().count() <= LENGTH_MAX + 4);
    }

    #[test]
    fn message_and_error_survive_each_format(message in r#"[a-zé"\\ ]{1,30}"#, error in r#"[a-z"\\ ]{1,30}"#) {
        let [m, e] = [&message, &error].map(|it| Value::from(it.as_str()));
        for line in [
            format!(r#"{{"level":"error","msg":{m},"err":{e},"caller":"a.go:1"}}"#),
            format!("level=error msg={m} err={e} caller=a.go:1"),
            format!("E0101 00:00:01.0 1 a.go:1] {m} err={e}"),
        ] {
            let read = LogLine::parse(&line);
            let expected = format!("error: {message}: {error} (a.go:1)");
            proptest::prop_assert_eq!((read.level, read.text), (Level::Error, expected));
        }
    }
}
