//! Finds the no-break and invisible spaces that text from a web page brings into YAML.
//!
//! YAML takes them for letters. They are harmless in comments and prose, so a space counts only if the document
//! means something else without it.

use serde_json::Value;

/// Returns the line, from 1, and the first odd space that changes the structure of a document, a key or a word.
pub(crate) fn find(text: &str) -> Option<(usize, char)> {
    let places: Vec<_> = text.char_indices().filter(|(_, c)| is_odd(*c)).collect();
    let (last, _) = places.last()?;
    // The document with the odd spaces up to a position, and ordinary ones after it.
    let parse = |kept: usize| {
        let tidy = text.char_indices().filter_map(|(at, c)| match c {
            _ if at < kept || !is_odd(c) => Some(c),
            _ => c.is_whitespace().then_some(' '),
        });
        super::parse(tidy.collect::<String>().as_bytes(), &mut Vec::new())
    };
    let meant = parse(0).ok()?;
    let is_harmless = |at: usize| parse(at + 1).is_ok_and(|read| is_like(&read, &meant));
    if is_harmless(*last) {
        return None;
    }
    let (at, space) = *places.get(places.partition_point(|(at, _)| is_harmless(*at)))?;
    Some((text[..at].matches('\n').count() + 1, space))
}

fn is_odd(c: char) -> bool {
    c.is_whitespace() && !c.is_ascii() && !matches!(c, '\u{85}' | '\u{2028}' | '\u{2029}')
        || matches!(c, '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2060}' | '\u{feff}')
}

/// Whether two documents differ only in prose.
fn is_like(read: &Value, meant: &Value) -> bool {
    let is_word = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_graphic());
    match (read, meant) {
        (Value::String(read), Value::String(meant)) => read == meant || !is_word(meant),
        (Value::Array(read), Value::Array(meant)) => {
            read.len() == meant.len() && read.iter().zip(meant).all(|(a, b)| is_like(a, b))
        }
        (Value::Object(read), Value::Object(meant)) => meant
            .iter()
            .all(|(key, meant)| read.get(key).map_or(!is_word(key), |read| is_like(read, meant))),
        _ => read == meant,
    }
}

#[test]
fn odd_space_is_found_only_where_it_changes_the_document() {
    let text = "# a~note\nkind: A\ntext: \"10~kg~\"\nprose: in 10~s~\nblock: |\n  a:~b\n  ~c\nspec:\n  ports:\n  \
                - name: p\n    port: 1\n"
        .replace('~', "\u{a0}");
    assert_eq!(find(&text), None);
    assert_eq!(find(&format!("\u{feff}{text}")), None);
    for (old, new, line, space) in [
        ("kind: A", "kind:\u{a0}A", 2, '\u{a0}'),
        ("kind: A", "kind\u{a0}: A", 2, '\u{a0}'),
        ("kind: A", "kind: A\u{202f}", 2, '\u{202f}'),
        ("kind: A", "\u{200b}kind: A", 2, '\u{200b}'),
        ("spec:", "spec:\u{a0}", 8, '\u{a0}'),
        ("  ports", "\u{a0}\u{a0}ports", 9, '\u{a0}'),
        ("- name", "-\u{3000}name", 10, '\u{3000}'),
        ("port: 1", "port: \u{a0}1", 11, '\u{a0}'),
    ] {
        assert_eq!(find(&text.replace(old, new)), Some((line, space)), "{new}");
    }
}
