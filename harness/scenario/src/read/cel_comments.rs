//! Removes the comments from a CEL expression. A rule logs its condition, so they would change the digest.

/// Returns `expression` without its `//` comments. Line numbers stay the same.
pub(super) fn strip(expression: &str) -> String {
    let (mut code, mut rest) = (String::new(), expression);
    while let Some(first) = rest.chars().next() {
        if rest.starts_with("//") {
            rest = rest.trim_start_matches(|c| c != '\n');
            continue;
        }
        let length = literal_length(rest, code.ends_with(['r', 'R'])).unwrap_or(first.len_utf8());
        code += &rest[..length];
        rest = &rest[length..];
    }
    code
}

/// Returns the length of the string literal that `text` starts with, if it starts with one.
fn literal_length(text: &str, is_raw: bool) -> Option<usize> {
    let quote = ["'''", "\"\"\"", "'", "\""].into_iter().find(|it| text.starts_with(it))?;
    let mut is_escaped = false;
    let end = text.char_indices().skip(quote.len()).find(|(at, c)| {
        let is_end = !is_escaped && text[*at..].starts_with(quote);
        is_escaped = !is_escaped && !is_raw && *c == '\\';
        is_end
    });
    Some(end.map_or(text.len(), |(at, _)| at + quote.len()))
}

#[test]
fn comments_are_removed_and_string_literals_stay() {
    for code in ["4 / 2", "'http://é'", r#""a\"//""#, r"r'\'", "'''it's //'''", "''"] {
        assert_eq!(strip(&format!("// it's\n{code}// objects.pods")), format!("\n{code}"));
    }
}
