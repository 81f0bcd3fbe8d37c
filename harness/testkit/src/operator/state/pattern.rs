//! Patterns of objects and fields that a test ignores.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::fields::dotted;
use super::objects::without_group;
use crate::text::matches;

/// `OBJECT`, `OBJECT:.FIELD` or `.FIELD`, where `*` stands for any text. It also matches all that lies below.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Pattern {
    object: String,
    field: Option<String>,
}

impl Pattern {
    /// Returns the pattern of an object, or of one of its places. Placeholders such as `<uid of …>` become `*`.
    pub fn of(key: &str, place: Option<&str>) -> Self {
        Pattern { object: widen(key), field: place.map(|place| widen(&dotted(place))) }
    }

    /// Returns whether the whole object is ignored. `key` can be the object of a moment.
    pub fn covers_object(&self, key: &str) -> bool {
        self.field.is_none() && self.has_object(key)
    }

    /// Returns whether a place of an object is ignored.
    pub fn covers_place(&self, key: &str, place: &str) -> bool {
        self.has_object(key)
            && self.field.as_ref().is_none_or(|field| is_within(field, &dotted(place), '.'))
    }

    fn has_object(&self, key: &str) -> bool {
        // Moments name a custom resource without its group.
        let object =
            if key == without_group(key) { without_group(&self.object) } else { &self.object };
        let covers = |it| is_within(it, key, '/') || is_within(it, without_group(key), '/');
        covers(object) || key.contains('%') && covers(&crate::search::one_word(object))
    }
}

fn widen(text: &str) -> String {
    match (text.find('<'), text.rfind('>')) {
        (Some(start), Some(end)) if start < end => {
            format!("{}*{}", &text[..start], &text[end + 1..])
        }
        _ => text.to_owned(),
    }
}

/// Returns whether a pattern matches a text, or its beginning up to a separator.
fn is_within(pattern: &str, text: &str, separator: char) -> bool {
    let mut ends = text.match_indices(separator).map(|(end, _)| end).chain([text.len()]);
    ends.any(|end| matches(pattern, &text[..end]))
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // A report has a space after the colon.
        let joined = text.trim().replacen(": .", ":.", 1);
        let (object, field) = match joined.find(":.") {
            _ if joined.starts_with('.') => ("*", Some(joined.as_str())),
            Some(colon) => (&joined[..colon], Some(&joined[colon + 1..])),
            None => (joined.as_str(), None),
        };
        let (object, field) = (object.trim_end_matches('/'), field.filter(|field| *field != "."));
        let resource = object.split('/').next().unwrap_or_default();
        let is_valid =
            |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || "*.-".contains(it);
        // `status.phase` is a field without its dot, not an API group without a resource.
        if resource.is_empty()
            || !resource.chars().all(is_valid)
            || (resource == object && resource.contains('.'))
        {
            return Err(format!(
                "invalid pattern {text:?}; expected objects such as `secrets/default/db-*`, a field such as \
                 `.status.lastSync`, or both, as in `configmaps/default/a:.data.port`"
            ));
        }
        if field.is_some_and(|field| field.contains('[')) {
            return Err(format!(
                "{text:?} has an index; select a list item by its name or type, as in \
                 `.status.conditions.Ready.message`, or omit the index if it has neither"
            ));
        }
        Ok(Pattern { object: object.to_owned(), field: field.map(str::to_owned) })
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.object)?;
        self.field.iter().try_for_each(|field| write!(f, ":{field}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_covers_its_objects_and_fields_and_all_below() {
        let (key, place) = ("example.com/pages/default/news", "/status/sync/a.com~1time");
        for (pattern, covers) in [
            ("pages", true),
            ("example.com/pages/default/", true),
            ("pages/*/n*s", true),
            ("pages/default/new", false),
            ("other.com/pages", false),
            (".status.sync", true),
            (" pages/default/news: .status.*.a.com/time ", true),
            ("*:.status.syn", false),
            ("secrets:.status", false),
        ] {
            let parsed: Pattern = pattern.parse().expect(pattern);
            assert_eq!(parsed.covers_place(key, place), covers, "{pattern}");
        }
        let own = Pattern::of("persistentvolumes/pvc-<uid of a/b>", Some(place));
        assert_eq!(own.to_string().parse(), Ok(own.clone()));
        assert!(
            own.covers_place("persistentvolumes/pvc-1", place)
                && !own.covers_object("persistentvolumes/pvc-1")
        );
    }

    #[test]
    fn text_that_would_match_nothing_is_refused() {
        for text in ["", "ConfigMap/default/a", "status.phase", "/status", ".status.conditions[0]"]
        {
            assert!(text.parse::<Pattern>().is_err(), "{text}");
        }
    }
}
