//! Quotes the words of the commands that anatomy prints.

/// Returns `text` as one word of a POSIX shell, in quotes if it needs them.
pub fn quote(text: &str) -> String {
    // `shlex` would also quote the `name=level` in every printed command. zsh expands a word that begins with `=`.
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+=@%,:".contains(c);
    if text.chars().all(is_plain) && !text.is_empty() && !text.starts_with('=') {
        return text.to_owned();
    }
    shlex::Quoter::new().allow_nul(true).quote(text).expect("it allows all text").into_owned()
}
