//! What tells one failure from another: its words and the names of its tests, without the values that vary between runs.

use super::outcome::Reason;

/// A word that contains one of these names a test, or a folder of tests.
const TEST_MARKS: [&str; 4] = ["test", "spec", "e2e", "::"];
const EXTENSION_MAX: usize = 7;
/// Within a name, hexadecimal digits of the first length are an ID, and so are mixed characters of the second.
const ID_MIN: [usize; 2] = [4, 8];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Symptom {
    pub title: String,
    location: Option<String>,
}

impl Symptom {
    pub fn of(Reason { message, location, names, .. }: &Reason) -> Self {
        let lines = message.lines().take(1).chain(names.iter().map(String::as_str));
        Symptom { title: Vec::from_iter(lines.map(title)).join("; "), location: location.clone() }
    }
}

/// Returns the words of a line that do not vary.
pub(crate) fn title(line: &str) -> String {
    let (mut words, mut depth) = (Vec::new(), 0_usize);
    for word in line.split_whitespace() {
        let outside =
            if depth == 0 { word.split(['[', '{']).next().unwrap_or_default() } else { "" };
        depth = (depth + word.matches(['[', '{']).count())
            .saturating_sub(word.matches([']', '}']).count());
        if is_name(outside) {
            // pytest has the parameters of a test in brackets.
            words.push(without_ids(if depth == 0 { word } else { outside }));
        } else if !outside.contains(|letter: char| letter.is_ascii_digit() || letter == '"') {
            words.push(outside.to_owned());
        }
    }
    words.retain(|word| !word.is_empty());
    words.join(" ")
}

fn is_name(word: &str) -> bool {
    let lowercase = word.to_lowercase();
    let has_extension = |part: &str| {
        part.rsplit_once('.').is_some_and(|(stem, extension)| {
            stem.contains(char::is_alphabetic)
                && (1..=EXTENSION_MAX).contains(&extension.len())
                && extension.bytes().all(|it| it.is_ascii_lowercase())
        })
    };
    !word.contains(['"', '@'])
        && (TEST_MARKS.iter().any(|mark| lowercase.contains(mark))
            || word.split([':', ')', ',', '\'']).any(has_extension))
}

/// Also removes the numbers of lines and columns, which the next edit changes.
fn without_ids(name: &str) -> String {
    let mut kept = String::new();
    for piece in name.split_inclusive(|letter: char| !letter.is_ascii_alphanumeric()) {
        let word = piece.trim_end_matches(|letter: char| !letter.is_ascii_alphanumeric());
        let is_digit = Vec::from_iter(word.bytes().map(|it| it.is_ascii_digit()));
        let changes = is_digit.array_windows().filter(|[one, next]| one != next).count();
        let is_hex = word.bytes().all(|it| it.is_ascii_hexdigit()) && is_digit.contains(&true);
        let is_id = word.len() >= ID_MIN[0] && is_hex || word.len() >= ID_MIN[1] && changes > 3;
        if kept.ends_with(':') && !word.is_empty() && !is_digit.contains(&false) {
            kept.pop();
        } else if !is_id {
            kept += word;
        }
        kept += &piece[word.len()..];
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(message: &str, location: &str) -> Symptom {
        Symptom::of(&Reason { location: Some(location.to_owned()), ..message.to_owned().into() })
    }

    #[test]
    fn failures_differ_by_words_and_location_but_not_by_values() {
        for (first, second, is_same) in [
            ("late by 45.1s", "late by 500ms", true),
            ("db-1 lost 9f3a-b", "db-2 lost c4de-f", true),
            ("lost [\"a\", \"b c\"]", "lost []", true),
            ("lost Order { id: a, item: [b] }", "lost Order { id: c }", true),
            ("no key \"tea\"", "no key \"milk\"", true),
            ("differ\n left: A\n right: B", "differ\n left: A\n right: C", true),
            ("a peer failed (b.rs:1:2)", "a peer failed (b.rs:9:2)", true),
            ("no user test-9f3a1c", "no user test-00c4de", true),
            ("no user test_x8Kq2LmZ", "no user test_1b2C3dEf", true),
            ("error: refused", "error: timed out", false),
        ] {
            assert_eq!(at(first, "a.rs:1:2") == at(second, "a.rs:1:2"), is_same, "{first}");
        }
        assert_ne!(at("lost", "a.rs:1:2"), at("lost", "a.rs:7:2"));
    }

    #[test]
    fn title_keeps_the_names_of_files_and_tests() {
        for (line, expected) in [
            (
                "FAILED tests/e2e/test_pay.py::test_3ds[visa-2] - assert 9 == 10",
                "FAILED tests/e2e/test_pay.py::test_3ds[visa-2] - assert ==",
            ),
            ("--- FAIL: TestPayV2/case_1 (0.25s)", "--- FAIL: TestPayV2/case_1"),
            ("1) [chromium] › e2e/pay.spec.ts:12:5 › pays once", "› e2e/pay.spec.ts › pays once"),
            ("error: api/s3.hurl:7:0 has failed", "error: api/s3.hurl has failed"),
            (
                "FAIL: test_order_2 (shop.Test.test_order_2)",
                "FAIL: test_order_2 (shop.Test.test_order_2)",
            ),
        ] {
            assert_eq!(title(line), expected);
        }
    }

    #[test]
    fn further_failed_test_makes_another_failure() {
        let reason = Reason::from("FAIL: test_a".to_owned());
        let both = Reason { names: vec!["FAIL: test_b after 3s".to_owned()], ..reason };
        assert_eq!(Symptom::of(&both).title, "FAIL: test_a; FAIL: test_b after");
    }
}
