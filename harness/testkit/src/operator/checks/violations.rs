//! Builds violations that are about objects or their fields.

use std::collections::{BTreeMap, BTreeSet};

use crate::operator::compare::renaming::shape;
use crate::operator::state::objects::{OUTSIDE, without_group};
use crate::operator::state::pattern::Pattern;
use crate::search::{Basis, Damage, Remedy, Violation};
use crate::text::without_random;

/// The number of differences that a report lists.
const DETAILS_MAX: usize = 8;
/// The number of patterns of one object, or of one resource, that a remedy lists before it uses a wider one.
const PATTERNS_MAX: usize = 4;

pub(super) fn resource(key: &str) -> &str {
    without_group(key).split('/').next().unwrap_or_default()
}

/// Describes damage without the name of its object. One function usually sets the metadata of all resources.
pub(super) fn kind(how: &str, key: &str, place: Option<&str>) -> String {
    let place = shape(key, place.unwrap_or_default()).1;
    format!("{how} {}{place}", if place.starts_with("/metadata/") { "" } else { resource(key) })
}

/// Returns a violation about objects, or places of them. To ignore them is its remedy.
pub(crate) fn about<'a>(
    check: &str,
    title: impl Into<String>,
    mut details: Vec<String>,
    places: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
) -> Violation {
    let mut omitted = Vec::new();
    if details.len() > DETAILS_MAX {
        omitted = details.split_off(DETAILS_MAX - 1);
        details.push(format!("… and {} more", omitted.len()));
    }
    let mut objects: BTreeMap<&str, BTreeSet<Option<&str>>> = BTreeMap::new();
    places.into_iter().for_each(|(key, place)| _ = objects.entry(key).or_default().insert(place));
    let mut collections: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for (key, places) in &objects {
        let collection = key.rsplit_once('/').map_or(*key, |(collection, _)| collection);
        let is_whole = places.contains(&None) || places.len() > PATTERNS_MAX;
        for place in places.iter().map(|place| place.filter(|it| !is_whole && !it.is_empty())) {
            collections.entry((collection, place)).or_default().insert(key);
        }
    }
    let mut patterns = BTreeSet::new();
    for ((collection, place), keys) in collections {
        match keys.len() > PATTERNS_MAX {
            true => _ = patterns.insert(Pattern::of(&format!("{collection}/*"), place)),
            false => patterns.extend(keys.iter().map(|key| Pattern::of(key, place))),
        }
    }
    let damage = objects.iter().flat_map(|(key, places)| {
        places.iter().map(move |place| {
            let site = without_random(&format!("{check}: {}", Pattern::of(key, *place)));
            (site, Damage { kind: kind(check, key, *place), value: String::new() })
        })
    });
    Violation {
        omitted,
        damage: damage.collect(),
        symptoms: patterns.iter().map(|it| without_random(&format!("{check}: {it}"))).collect(),
        subjects: objects
            .keys()
            .map(|key| without_group(key).trim_start_matches(OUTSIDE).to_owned())
            .collect(),
        remedies: patterns.iter().map(|pattern| Remedy::Ignore(pattern.to_string())).collect(),
        ..Violation::new(check, title, details)
    }
}

/// Returns a violation about unhealthy objects, given the key and a description of each.
pub(crate) fn unhealthy(
    check: &str,
    title: String,
    found: Vec<(&str, String)>,
) -> Option<Violation> {
    let (keys, details): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let about = about(check, title, details, keys.iter().map(|key| (*key, None)));
    let remedies = vec![Remedy::SkipCheck(check.into())];
    (!keys.is_empty()).then_some(Violation { remedies, basis: Basis::Object, ..about })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remedy_has_the_narrowest_patterns_that_fit_on_a_line() {
        let keys: Vec<_> = (0..5).map(|number| format!("secrets/d/s{number}")).collect();
        let same_field = keys.iter().map(|key| (key.as_str(), Some("/data/port")));
        let many_fields = ["/a", "/b", "/c", "/d", "/e"].map(|place| ("pods/d/p", Some(place)));
        let places = same_field.chain(many_fields).chain([("jobs/d/j", Some("/spec/x"))]);
        let violation = about("end-state", "", vec![String::new(); 11], places);
        let line: String = violation.remedies.iter().map(ToString::to_string).collect();
        assert_eq!(
            line,
            r#".ignore("jobs/d/j:.spec.x").ignore("pods/d/p").ignore("secrets/d/*:.data.port")"#
        );
        assert_eq!(violation.details[7], "… and 4 more");
    }
}
