//! Removes terminal escape sequences, such as colour codes, from program output.

use std::borrow::Cow;

const ESCAPE: char = '\x1b';

/// Returns `line` without its ECMA-48 escape sequences.
pub fn strip(line: &str) -> Cow<'_, str> {
    let Some((first, rest)) = line.split_once(ESCAPE) else { return line.into() };
    let texts = rest.split(ESCAPE).map(|piece| {
        let end = match piece.split_at_checked(1) {
            Some(("[", rest)) => rest.trim_start_matches(|it| (' '..='?').contains(&it)),
            // A title or a link ends with BEL, or with the next escape.
            Some(("]", rest)) => return rest.split_once('\x07').map_or("", |(_, text)| text),
            _ => piece.trim_start_matches(|it| (' '..='/').contains(&it)),
        };
        end.strip_prefix(|it| ('0'..='~').contains(&it)).unwrap_or(end)
    });
    String::from_iter([first].into_iter().chain(texts)).into()
}

#[test]
fn escape_sequences_are_removed_and_text_stays() {
    for line in [
        "a [2m é",
        "\x1b[2ma \x1b[38;5;196m[2m é\x1b[0m",
        "a [2m\x1b(B\x1b[m \x1bé\x1b",
        "\x1b]8;;file\x1b\\a\x1b]8;;\x07 [2m é\x1b[3",
    ] {
        assert_eq!(strip(line), "a [2m é");
    }
}
