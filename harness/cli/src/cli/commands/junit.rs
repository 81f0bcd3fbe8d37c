//! Writes JUnit XML, for `test` and `interactions`.

use harness_scenario::escape;
use harness_scenario::mark::COMMENT;

/// The number of bytes at each end of a text that a case keeps. GitLab reads no file above 30 MB.
const TEXT_END_MAX: usize = 64 << 10;

/// A case: its name, its element, the attributes of that, and its text.
pub struct Case(pub String, pub &'static str, pub String, pub String);

/// Returns the text by which a command recognises its own file.
pub fn opening_tag(name: &str) -> String {
    format!(r#"<testsuite name="{name}""#)
}

pub fn suite(name: &str, cases: &[Case], seconds: f64) -> String {
    let tag = opening_tag(name);
    let [failures, errors, skipped] = ["failure", "error", "skipped"]
        .map(|element| cases.iter().filter(|it| it.1 == element).count());
    let totals = format!(r#"tests="{}" failures="{failures}" errors="{errors}""#, cases.len());
    let time = seconds / cases.len() as f64;
    let cases = cases.iter().map(|Case(name, element, attributes, text)| {
        let (name, text) = (xml(name), xml(&ends(text)));
        format!(
            r#"    <testcase classname="anatomy" name="{name}" time="{time:.3}">
      <{element}{attributes}>{text}</{element}>
    </testcase>
"#
        )
    });
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
{COMMENT}
<testsuites {totals} time="{seconds:.3}">
  {tag} {totals} skipped="{skipped}" time="{seconds:.3}">
{}  </testsuite>
</testsuites>
"#,
        cases.collect::<String>()
    )
}

/// Leaves out the middle of a long text.
fn ends(text: &str) -> String {
    let head = (TEXT_END_MAX..text.len()).find(|it| text.is_char_boundary(*it));
    let tail =
        (text.len().saturating_sub(TEXT_END_MAX)..text.len()).find(|it| text.is_char_boundary(*it));
    match head.zip(tail).filter(|(head, tail)| head < tail) {
        Some((head, tail)) => {
            format!("{}\n… {} more bytes\n{}", &text[..head], tail - head, &text[tail..])
        }
        None => text.to_owned(),
    }
}

pub fn xml(text: &str) -> String {
    let text: String =
        text.chars().map(|c| if c == '\n' { c } else { escape::visible(c) }).collect();
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[test]
fn long_log_keeps_its_ends() {
    let text = ends(&format!("first{}last", "é".repeat(1 << 20)));
    assert!(text.len() < 3 * TEXT_END_MAX && text.starts_with("first") && text.ends_with("last"));
    assert_eq!(ends("short"), "short");
}
