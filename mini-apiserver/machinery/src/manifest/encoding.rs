//! Decodes a text as editors save it.

/// Removes byte order marks from the beginning and a Markdown fence around the text, and replaces the
/// line ends of other systems.
pub fn normalize(text: &str) -> String {
    let text = text.trim_start_matches('\u{feff}');
    // A second conversion to Windows line ends doubles the carriage return.
    let text = text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n");
    // Joined files keep their marks.
    let text = text.replace("\n\u{feff}", "\n");
    without_fence(&text).unwrap_or(text)
}

/// Returns the text inside a Markdown fence. Its lines keep their numbers.
fn without_fence(text: &str) -> Option<String> {
    let is_fence = |line: &str| ["```", "~~~"].iter().any(|mark| line.trim().starts_with(mark));
    let before = &text[..text.len() - text.trim_start().len()];
    let (first, rest) = text.trim().split_once('\n')?;
    let (inside, last) = rest.rsplit_once('\n')?;
    (is_fence(first) && is_fence(last)).then(|| format!("{before}\n{inside}\n"))
}

/// Returns a text in UTF-8 or UTF-16, after [`normalize`].
///
/// # Errors
/// It has another encoding.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    // Without a byte order mark, the zero byte of the first character shows UTF-16.
    let unit = match bytes[..] {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err("it is UTF-32; save it as UTF-8".to_owned());
        }
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => u16::from_be_bytes,
        _ => return decode_utf8(bytes).map(|text| normalize(&text)),
    };
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    let text = text.ok().filter(|_| rest.is_empty()).map(|text| normalize(&text));
    text.ok_or_else(|| "it begins as UTF-16 but is not valid UTF-16; save it as UTF-8".to_owned())
}

fn decode_utf8(bytes: Vec<u8>) -> Result<String, String> {
    String::from_utf8(bytes).map_err(|error| {
        let (valid, rest) = error.as_bytes().split_at(error.utf8_error().valid_up_to());
        let line = valid.iter().filter(|byte| **byte == b'\n').count() + 1;
        format!("line {line} is not UTF-8 (byte {:#04x}); save the file as UTF-8", rest[0])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_and_line_ends_of_editors_give_the_same_text() {
        let clean = "title = \"Café 😀\"\nseed = 1\n";
        for end in ["\n", "\r\n", "\r", "\r\r\n"] {
            for mark in ["", "\u{feff}"] {
                let text = mark.to_owned() + &clean.replace('\n', end);
                let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
                let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
                for bytes in [text.clone().into_bytes(), little, big] {
                    assert_eq!(decode(bytes).as_deref(), Ok(clean));
                }
            }
        }
    }

    #[test]
    fn other_encoding_is_refused_with_the_cause() {
        for (bytes, cause) in [
            (&b"seed = 1\ntitle = \"Caf\xe9\""[..], "line 2 is not UTF-8 (byte 0xe9)"),
            (b"\xff\xfea\0b", "not valid UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
        ] {
            let message = decode(bytes.to_vec()).expect_err(cause);
            assert!(message.contains(cause), "{message}");
        }
    }
}
