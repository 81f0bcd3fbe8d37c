//! Texts that several parts read: files as people save them, patterns with `*`, and names with random parts.

/// The characters of the names and hashes that Kubernetes generates (apimachinery `rand.String`).
const GENERATED: &str = "bcdfghjklmnpqrstvwxz2456789";

pub(crate) use harness_env::pattern::matches_pattern as matches;

/// Replaces the generated suffixes, hashes and uids in a name by `*`. Another build of a program has other ones.
pub(crate) fn without_random(name: &str) -> String {
    let mut result = String::new();
    for part in name.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = part.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        let is_hex = word.bytes().all(|it| it.is_ascii_hexdigit());
        let is_generated = matches!(word.len(), 5 | 8..=10)
            && result.ends_with('-')
            && word.chars().all(|it| GENERATED.contains(it));
        let is_hash = is_hex && word.len() >= 8 && word.bytes().any(|it| it.is_ascii_digit());
        if result.ends_with("*-") && (is_generated || is_hash || (is_hex && word.len() == 4)) {
            result.pop();
        } else {
            result += if is_generated || is_hash { "*" } else { word };
        }
        result += &part[word.len()..];
    }
    result
}

/// Leaves out the middle of a text of more than `length` characters.
pub(crate) fn abridge(text: &str, length: usize) -> String {
    let mut starts = text.char_indices().map(|(at, _)| at);
    match (starts.nth(length / 2), starts.nth_back(length / 2)) {
        (Some(head), Some(tail)) => format!("{} … {}", &text[..head], &text[tail..]),
        _ => text.to_owned(),
    }
}

/// Returns a time in seconds, with decimals only if it is short.
pub(crate) fn seconds(time: std::time::Duration) -> String {
    let decimals = if time.as_secs() == 0 && !time.is_zero() { 3 } else { 0 };
    format!("{:.decimals$} s", time.as_secs_f64())
}

/// Returns a number with its noun: `1 run`, `2 runs`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[test]
fn generated_parts_of_names_are_replaced_and_words_stay() {
    for (name, expected) in [
        ("pods/d/web-7d9f8c6b54-x2x9q/status", "pods/d/web-*/status"),
        ("events/d/web.17a3c0ffee12", "events/d/web.*"),
        ("volumes/pvc-0a1b2c3d-12ab-4c5d-9e8f-0123456789ab", "volumes/pvc-*"),
        ("secrets/d/hello-world-default-user", "secrets/d/hello-world-default-user"),
        ("pods/d/db-0: .spec.é", "pods/d/db-0: .spec.é"),
    ] {
        assert_eq!(without_random(name), expected);
    }
}
