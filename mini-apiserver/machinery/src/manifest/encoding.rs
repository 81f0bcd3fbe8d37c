//! The text of a manifest or scenario, with the line endings that their parsers expect.

/// Ends each line with `\n`, and removes the byte order marks that `include_str!` and `cat` keep.
pub fn normalize(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    // YAML allows a mark before each document of a stream.
    text.split_inclusive('\n').map(|line| line.trim_start_matches('\u{feff}')).collect()
}

/// Returns the text of a file, after [`normalize`].
///
/// # Errors
/// [`harness_env::text::decode`] refuses its encoding.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let text = harness_env::text::decode(&bytes).map_err(|error| error.to_string())?;
    Ok(normalize(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_files_with_any_line_endings_give_the_same_text() {
        let clean = "---\nname: Café\n";
        for end in ["\n", "\r\n", "\r"] {
            let file = format!("\u{feff}{}", clean.replace('\n', end));
            assert_eq!(normalize(&file), clean);
            assert_eq!(decode(file.repeat(2).into_bytes()), Ok(clean.repeat(2)));
        }
    }
}
