//! Escapes text for a shell and for a terminal. `harness-report` has the functions for markup.

/// Returns `text` as one word of a POSIX shell, in quotes if it needs them.
pub fn shell(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+=@%,:".contains(c);
    // zsh expands a word that begins with `=`.
    match text.chars().all(is_plain) && !text.is_empty() && !text.starts_with('=') {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
}

/// Returns `text` as one line that a terminal only displays. Tabs and line breaks become spaces,
/// and each other control character a visible one: `␛` for ESC.
pub fn terminal(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() && c.is_whitespace() { ' ' } else { visible(c) })
        .collect()
}

/// Replaces a character that controls a display, or that XML forbids, by a visible one.
pub fn visible(c: char) -> char {
    match c {
        '\0'..='\x1f' => char::from_u32(0x2400 + u32::from(c)).expect("a control picture"),
        '\x7f' => '␡',
        // C1 controls, overrides of the direction of text, and non-characters.
        '\u{80}'..='\u{9f}'
        | '\u{202a}'..='\u{202e}'
        | '\u{2066}'..='\u{2069}'
        | '\u{fffe}'
        | '\u{ffff}' => char::REPLACEMENT_CHARACTER,
        _ => c,
    }
}
