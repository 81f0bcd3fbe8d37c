//! Help for unknown names: the allowed ones and the most similar one.

/// The number of names in a message.
const LISTED_MAX: usize = 50;
/// The longest name that is compared, in bytes. The time is the product of both lengths.
const COMPARED_MAX: usize = 100;

/// Lists `allowed`, after a question with the one that is most similar to `found`.
pub fn allowed<'a>(found: &str, allowed: impl IntoIterator<Item = &'a str>) -> String {
    let allowed: Vec<&str> = allowed.into_iter().collect();
    if allowed.is_empty() {
        return "allowed: none".to_owned();
    }
    let mut list = format!("allowed: {}", allowed[..allowed.len().min(LISTED_MAX)].join(", "));
    if allowed.len() > LISTED_MAX {
        list += &format!(" and {} more", allowed.len() - LISTED_MAX);
    }
    match nearest(found, &allowed) {
        Some(near) => format!("did you mean `{near}`? {list}"),
        None => list,
    }
}

/// Returns the one of `allowed` that is most similar to `found`, if the distance is small.
pub(crate) fn nearest<'a>(found: &str, allowed: &[&'a str]) -> Option<&'a str> {
    let short = allowed.iter().filter(|name| name.len().max(found.len()) <= COMPARED_MAX);
    let near = short.map(|name| (strsim::osa_distance(found, name), *name)).min()?;
    let limit = (found.chars().count().max(near.1.chars().count()) / 3).max(1);
    (near.0 <= limit && near.0 > 0).then_some(near.1)
}

/// Returns help for a message of serde: "unknown field `a`, expected one of `b`, `c`".
pub(super) fn from_expectation(message: &str) -> Option<String> {
    if !message.starts_with("unknown ") {
        return None;
    }
    let mut names = message.split('`').skip(1).step_by(2);
    let found = names.next()?;
    nearest(found, &names.collect::<Vec<_>>()).map(|near| format!("did you mean `{near}`?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelled_name_gets_a_suggestion() {
        let names = ["linkerd", "kubernetes", "standin"];
        assert_eq!(nearest("likerd", &names), Some("linkerd"));
        assert_eq!(nearest("linkred", &names), Some("linkerd"));
        assert_eq!(nearest("kuberentes", &names), Some("kubernetes"));
    }

    #[test]
    fn unrelated_name_gets_no_suggestion() {
        assert_eq!(nearest("volume", &["linkerd", "kubernetes"]), None);
        assert_eq!(nearest("x", &[]), None);
    }

    #[test]
    fn error_message_of_serde_gives_a_suggestion() {
        let message = "unknown field `tilte`, expected one of `title`, `zero`";
        assert_eq!(from_expectation(message).as_deref(), Some("did you mean `title`?"));
        assert_eq!(from_expectation("invalid type"), None);
    }
}
