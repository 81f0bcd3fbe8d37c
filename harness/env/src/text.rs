//! Turns the bytes of a user's file or request into text. All crates decode here.

use std::borrow::Cow;
use std::fmt;

use encoding_rs::UTF_8;

/// Bytes that are neither UTF-8 nor UTF-16 with a byte order mark. Lines count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EncodingError {
    /// A sequence of bytes is invalid in the encoding.
    Malformed {
        /// The line of the first one.
        line: usize,
        /// The name of the encoding.
        encoding: &'static str,
    },
    /// A character is zero. UTF-16 without a mark and UTF-32 decode to such characters.
    Zero {
        /// The line of the first one.
        line: usize,
    },
}

impl fmt::Display for EncodingError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed { line, encoding } => write!(out, "line {line} is not {encoding}")?,
            Self::Zero { line } => write!(
                out,
                "line {line} has a zero byte, as in binary data, UTF-32 or UTF-16 without a byte \
                 order mark"
            )?,
        }
        out.write_str("; save the file as UTF-8")
    }
}

impl std::error::Error for EncodingError {}

/// Decodes UTF-8, or UTF-16 with a byte order mark. Removes the mark, and keeps the line endings.
///
/// # Errors
/// The bytes have another encoding, or are binary data.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    let line_of = |wrong| text.split_once(wrong).map(|(before, _)| before.split('\n').count());
    if let Some(line) = line_of('\0') {
        return Err(EncodingError::Zero { line });
    }
    if is_malformed {
        let line = line_of(char::REPLACEMENT_CHARACTER).expect("it replaces the malformed bytes");
        return Err(EncodingError::Malformed { line, encoding: encoding.name() });
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf_8_and_marked_utf_16_give_the_same_text() {
        for clean in ["title = \"Café 😀 \u{fffd}\"\r\nseed = 1\n", ""] {
            let marked = format!("\u{feff}{clean}");
            let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [clean.into(), marked.into_bytes(), little, big] {
                assert_eq!(decode(&bytes).as_deref(), Ok(clean));
            }
        }
    }

    #[test]
    fn other_encoding_is_refused_with_its_line_and_cause() {
        for (bytes, cause) in [
            (&b"seed = 1\ntitle = \"Caf\xe9\""[..], "line 2 is not UTF-8; save the file as UTF-8"),
            (b"\xef\xbb\xbf\n\n\xc3", "line 3 is not UTF-8"),
            (b"\xff\xfea\0b", "line 1 is not UTF-16LE"),
            (b"\xfe\xff\0\n\xd8\x3d\0a", "line 2 is not UTF-16BE"),
            (b"a\0\xe9\0", "UTF-16 without a byte order mark"),
            (b"\0a\0b", "UTF-16 without a byte order mark"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\0\0\xfe\xff\0\0\0a", "UTF-32"),
            (b"a: 1\n\0\0\0", "line 2 has a zero byte"),
        ] {
            let message = decode(bytes).expect_err(cause).to_string();
            assert!(message.contains(cause), "{message}");
        }
    }
}
