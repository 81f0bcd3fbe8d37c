//! Recognises times in their usual spellings.
//!
//! This uses no `regex`: its caches are shared between threads, and their maps would change the hash keys of a run.

use harness_env::WallTime;

/// The replacement of a time.
pub(crate) const TIME: &str = "<time>";

/// Spellings up to the seconds. `0` is a digit and `a` a letter.
const SPELLINGS: [&str; 7] = [
    "0000-00-00T00:00:00",
    "0000-00-00 00:00:00",
    "0000/00/00 00:00:00",
    "00000000T000000",
    "20000000-000000",
    "00 aaa 0000 00:00:00",
    "0 aaa 0000 00:00:00",
];
/// The Unix seconds around the beginning of a run that count as times. A number outside of them may be a size.
const AROUND_BEGINNING: std::ops::Range<i64> = -228_800..15_771_200;
/// The beginning of a run without a date.
const DEFAULT_DATE: WallTime = WallTime::from_unix(1_483_228_800);

/// Returns whether a number is a Unix time in seconds, milliseconds, microseconds or nanoseconds, in a run that begins
/// at `date`.
pub(crate) fn is_unix_time(number: &str, date: Option<WallTime>) -> bool {
    let (whole, beginning) =
        (number.split('.').next().unwrap_or_default(), date.unwrap_or(DEFAULT_DATE));
    matches!(whole.len(), 10 | 13 | 16 | 19)
        && whole
            .get(..10)
            .and_then(|it| it.parse::<i64>().ok())
            .is_some_and(|it| AROUND_BEGINNING.contains(&(it - beginning.unix())))
}

/// Replaces each time in a text by [`TIME`].
pub(crate) fn replace(text: String, date: Option<WallTime>) -> String {
    let bytes = text.as_bytes();
    let (mut replaced, mut copied, mut start) = (String::new(), 0, 0);
    while start < bytes.len() {
        let digits = count_digits(&bytes[start..]);
        match (digits > 0).then(|| length(&text[start..], digits, date)).flatten() {
            Some(length) => {
                replaced.extend([&text[copied..start], TIME]);
                start += length;
                copied = start;
            }
            None => start += digits.max(1),
        }
    }
    if copied == 0 { text } else { replaced + &text[copied..] }
}

fn count_digits(bytes: &[u8]) -> usize {
    bytes.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

/// Returns the length of the time with which a text begins. `digits` is the number of its first digits.
fn length(text: &str, digits: usize, date: Option<WallTime>) -> Option<usize> {
    let bytes = text.as_bytes();
    let fits = |spelling: &&str| {
        spelling.len() <= bytes.len()
            && spelling.bytes().zip(bytes).all(|(wanted, byte)| match wanted {
                b'0' => byte.is_ascii_digit(),
                b'a' => byte.is_ascii_alphabetic(),
                _ => wanted == *byte,
            })
    };
    let unix = || is_unix_time(&text[..digits], date).then_some(digits);
    let mut end = SPELLINGS.into_iter().find(fits).map(str::len).or_else(unix)?;
    if bytes.get(end) == Some(&b'.') && count_digits(&bytes[end + 1..]) > 0 {
        end += 1 + count_digits(&bytes[end + 1..]);
    }
    Some(end + usize::from(bytes.get(end) == Some(&b'Z')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_replaced_and_other_numbers_stay() {
        for (text, expected) in [
            ("2017-01-01T00:00:01Z", "<time>"),
            ("2017-01-01T00:00:01.123456+00:00", "<time>+00:00"),
            ("since 2017-01-01 00:00:01 UTC, é 1483228801.", "since <time> UTC, é <time>."),
            ("Sun, 01 Jan 2017 00:00:01 GMT", "Sun, <time> GMT"),
            ("backup-20170101-000001", "backup-<time>"),
            ("1483228801234", "<time>"),
            ("1483228801.5", "<time>"),
            ("1610612736", "1610612736"),
            ("14832288012", "14832288012"),
            ("2017-01-01", "2017-01-01"),
        ] {
            assert_eq!(replace(text.to_owned(), None), expected);
        }
        let later = Some(WallTime::from_unix(1_767_571_200));
        assert_eq!(replace("1483228801 1767571201".to_owned(), later), "1483228801 <time>");
    }
}
