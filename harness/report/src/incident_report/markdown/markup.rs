//! Writes lists, tables and commands in Markdown, with escaped text.

use std::fmt::Write as _;

use harness_scenario::escape;

/// Adds a heading.
pub fn heading(page: &mut String, title: &str) {
    let _ = writeln!(page, "## {}\n", line(title));
}

/// Adds a heading and a list, unless the list is empty.
pub fn section(page: &mut String, title: &str, items: impl IntoIterator<Item = String>) {
    let items: Vec<String> = items.into_iter().collect();
    if !items.is_empty() {
        heading(page, title);
        list(page, items);
    }
}

/// Adds a list.
pub fn list(page: &mut String, items: impl IntoIterator<Item = String>) {
    for item in items {
        let _ = writeln!(page, "- {}", line(&item));
    }
    page.push('\n');
}

/// Adds a table, unless it has no rows.
pub fn table(page: &mut String, heads: &[&str], rows: impl IntoIterator<Item = Vec<String>>) {
    let mut rows = rows.into_iter().peekable();
    if rows.peek().is_none() {
        return;
    }
    let heads: Vec<String> = heads.iter().map(|head| line(head)).collect();
    let _ = writeln!(page, "| {} |\n|{}", heads.join(" | "), "---|".repeat(heads.len()));
    for row in rows {
        let cells: Vec<String> = row.iter().map(|text| line(text)).collect();
        let _ = writeln!(page, "| {} |", cells.join(" | "));
    }
    page.push('\n');
}

/// Adds a list of commands with their descriptions.
pub fn commands(page: &mut String, commands: impl IntoIterator<Item = (String, String)>) {
    let mut any = false;
    for (description, command) in commands.into_iter().filter(|(_, command)| !command.is_empty()) {
        let _ = writeln!(page, "- {}: {}", line(&description), code(&command));
        any = true;
    }
    if any {
        page.push('\n');
    }
}

/// Returns a command as inline code.
pub fn code(command: &str) -> String {
    let (command, fence) = fenced(command, 1);
    let padding = if command.contains('`') { " " } else { "" };
    format!("{fence}{padding}{command}{padding}{fence}")
}

/// Adds a command as a block of code.
pub fn code_block(page: &mut String, command: &str) {
    let (command, fence) = fenced(command, 3);
    let _ = writeln!(page, "{fence}\n{command}\n{fence}");
}

/// Returns a command as one line, and a fence that is longer than any in it.
fn fenced(command: &str, length_min: usize) -> (String, String) {
    let longest = command.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    (escape::terminal(command), "`".repeat(length_min.max(longest + 1)))
}

/// Escapes text, so that it contains no markup and no line break, also at the start of a line.
pub fn line(text: &str) -> String {
    let text = escape::terminal(text);
    let text = text.trim();
    // The marker of a list item, or the rule below a heading.
    let after_digits = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let is_marker = match after_digits.as_bytes() {
        [b'-' | b'+' | b'=', ..] => after_digits.len() == text.len(),
        [b'.' | b')'] | [b'.' | b')', b' ', ..] => true,
        _ => false,
    };
    let marker = is_marker.then_some(text.len() - after_digits.len());
    let mut escaped = String::new();
    for (n, c) in text.char_indices() {
        if marker == Some(n) || "\\`*_<>[]#&~|$".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}
