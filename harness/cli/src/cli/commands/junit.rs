//! Writes JUnit XML, for `test` and `interactions`.

use std::time::Duration;

use harness_scenario::{escape, mark};
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

/// The number of bytes at each end of a text that a case keeps. GitLab reads no file above 30 MB.
const TEXT_END_MAX: usize = 64 << 10;

/// A test case.
pub struct Case(TestCase);

impl Case {
    pub fn passed(name: &str, output: &str) -> Self {
        let mut case = TestCase::new(visible(name), TestCaseStatus::success());
        case.set_system_out(visible(&ends(output)));
        Case(case)
    }

    pub fn failed(name: &str, message: &str, text: &str) -> Self {
        Case::new(name, TestCaseStatus::non_success(NonSuccessKind::Failure), message, text)
    }

    /// Returns a case that has no verdict, because it could not run to its end.
    pub fn error(name: &str, message: &str, text: &str) -> Self {
        Case::new(name, TestCaseStatus::non_success(NonSuccessKind::Error), message, text)
    }

    pub fn skipped(name: &str, message: &str, text: &str) -> Self {
        Case::new(name, TestCaseStatus::skipped(), message, text)
    }

    /// Sets the `type` of a failure or an error.
    pub fn of_type(mut self, name: &str) -> Self {
        self.0.status.set_type(visible(name));
        self
    }

    fn new(name: &str, mut status: TestCaseStatus, message: &str, text: &str) -> Self {
        status.set_message(visible(message)).set_description(visible(&ends(text)));
        Case(TestCase::new(visible(name), status))
    }
}

/// Returns the text by which a command tells its own file from that of the other command.
pub fn opening_tag(name: &str) -> String {
    format!(r#"<testsuite name="{name}""#)
}

/// Returns a document with one suite, whose cases share its time equally.
pub fn suite(name: &str, cases: Vec<Case>, seconds: f64) -> String {
    let time = Duration::from_secs_f64(seconds);
    let time_per_case = time.div_f64(cases.len().max(1) as f64);
    let mut suite = TestSuite::new(name);
    suite.set_time(time);
    for Case(mut case) in cases {
        case.set_classname("anatomy").set_time(time_per_case);
        suite.add_test_case(case);
    }
    let mut report = Report::unnamed();
    report.set_time(time).add_test_suite(suite);
    let xml = report.to_string().expect("a write to memory succeeds");
    // Nothing may precede the XML declaration.
    xml.replacen('\n', &format!("\n{}\n", mark::COMMENT), 1)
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

/// Shows control characters, which `quick_junit` would drop together with the text after an escape.
fn visible(text: &str) -> String {
    text.chars().map(|c| if c == '\n' { c } else { escape::visible(c) }).collect()
}

#[test]
fn document_is_marked_and_keeps_any_text() {
    let text = "a <b> & \"c\"\n\u{1b}]0 ]]>";
    let cases =
        vec![Case::failed("<one>", "why", text).of_type("check"), Case::passed("two", text)];
    let xml = suite("anatomy test", cases, 1.0);
    assert!(mark::is_in(xml.as_bytes()) && xml.contains(&opening_tag("anatomy test")), "{xml}");
    let document = roxmltree::Document::parse(&xml).expect(&xml);
    let find = |tag| document.descendants().find(|node| node.has_tag_name(tag)).expect(tag);
    assert_eq!(find("testsuite").attribute("failures"), Some("1"));
    assert_eq!(find("testcase").attribute("name"), Some("<one>"));
    assert_eq!(find("failure").attribute("type"), Some("check"));
    for tag in ["failure", "system-out"] {
        assert_eq!(find(tag).text(), Some("a <b> & \"c\"\n␛]0 ]]>"));
    }
}

#[test]
fn long_log_keeps_its_ends() {
    let text = ends(&format!("first{}last", "é".repeat(1 << 20)));
    assert!(text.len() < 3 * TEXT_END_MAX && text.starts_with("first") && text.ends_with("last"));
    assert_eq!(ends("short"), "short");
}
