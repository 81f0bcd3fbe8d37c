//! What runs may differ in: the patterns of the test, and what varies between runs without faults.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::inputs::Inputs;
use super::random_names::RandomNames;
use super::renaming::{self, Choice, Choices, NAME, Shape, collection, is_id};
use super::texts::{ANY, Template, plain};
use crate::operator::state::conditions::is_unhealthy;
use crate::operator::state::fields::{Fields, text};
use crate::operator::state::given::Given;
use crate::operator::state::names::{ADDRESS, stable_key};
use crate::operator::state::pattern::Pattern;

/// How a place varies without faults.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Mask {
    /// The steps below it differ between seeds. Their number is still compared.
    RandomSteps,
    /// Its value differs between seeds. It still has to exist.
    Random,
    /// Its value depends on the timing. It still has to exist.
    Timing,
    /// Whether it exists depends on the timing.
    Optional,
    /// Several objects or entries get its values in an order that depends on the timing.
    Assigned,
    /// Several objects or entries share out its values, as members do their roles. Each value is still counted.
    Shared,
}

/// The differences that are no violation. A group is the key of objects without its random parts.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Tolerance {
    /// The beginning of each run in nanoseconds since 1970, if the test sets it.
    pub date: Option<i64>,
    /// The patterns of the test.
    pub ignored: Vec<Pattern>,
    /// What the run without faults changes again and again.
    pub periodic: BTreeSet<Pattern>,
    pub random_names: RandomNames,
    /// The places that vary, by group.
    pub masks: BTreeMap<String, BTreeMap<String, Mask>>,
    /// The groups whose objects can be missing.
    pub optional: BTreeSet<String>,
    /// The parts of keys before and after a word that depends on the timing, such as a running number.
    pub numbered: BTreeSet<(String, String)>,
    /// The beginnings of the names of pods that can exchange their roles.
    pub interchangeable: BTreeSet<String>,
    /// The free values whose relations vary too.
    pub loose: BTreeSet<Shape>,
    /// The places, with their groups, whose health varies.
    pub racy: BTreeSet<(String, String)>,
    /// The values that runs without faults have had at the places that depend on the timing, by pattern.
    pub values: BTreeMap<String, BTreeSet<String>>,
    pub given: Given,
    /// `None` until control runs have shown what follows the input.
    #[serde(default)]
    pub inputs: Option<Inputs>,
    /// The masked places of which some lines are still compared, by group.
    #[serde(default)]
    pub templates: BTreeMap<String, BTreeMap<String, Template>>,
    /// The fields that can pass from one holder to another, such as a leader's flag or the last free address.
    #[serde(default)]
    pub movable: BTreeSet<Shape>,
    /// Whether the check `relations` is off.
    pub skips_relations: bool,
}

/// Returns a place without its last step.
pub(crate) fn parent(place: &str) -> &str {
    place.rsplit_once('/').map_or(place, |(parent, _)| parent)
}

impl Tolerance {
    fn patterns(&self) -> impl Iterator<Item = &Pattern> {
        self.ignored.iter().chain(&self.periodic)
    }

    pub fn ignores_object(&self, key: &str) -> bool {
        self.patterns().any(|pattern| pattern.covers_object(key))
    }

    pub fn ignores_place(&self, key: &str, place: &str) -> bool {
        self.patterns().any(|pattern| pattern.covers_place(key, place))
    }

    /// Returns the key of an object without the random part of its name.
    pub fn stable_key(&self, key: &str, object: &Value) -> String {
        let key = self.random_names.hide(stable_key(key, object));
        self.split_numbered(&key)
            .map(|[prefix, _, suffix]| format!("{prefix}*{suffix}"))
            .unwrap_or(key)
    }

    /// Splits a key around the word that depends on the timing.
    fn split_numbered<'a>(&'a self, key: &'a str) -> Option<[&'a str; 3]> {
        self.numbered.iter().find_map(|(prefix, suffix)| {
            let word = key.strip_prefix(prefix)?.strip_suffix(suffix)?;
            let is_word =
                word.chars().all(char::is_alphanumeric) && word.contains(char::is_numeric);
            is_word.then_some([prefix, word, suffix])
        })
    }

    /// Makes one group of the objects whose keys differ only between `prefix` and `suffix`.
    pub fn add_numbered(&mut self, prefix: &str, suffix: &str) {
        self.numbered.insert((prefix.to_owned(), suffix.to_owned()));
        for (group, places) in self.masks.clone() {
            if let Some([prefix, _, suffix]) = self.split_numbered(&group) {
                let joined = format!("{prefix}*{suffix}");
                places.into_iter().for_each(|(place, mask)| self.add(&joined, &place, mask));
            }
        }
    }

    /// Returns how a place varies. A mask can be that of a whole collection.
    pub fn mask(&self, group: &str, place: &str) -> Option<Mask> {
        let of = |group: &str| self.masks.get(group)?.get(place).copied();
        of(group).or_else(|| of(collection(group)))
    }

    pub fn add(&mut self, group: &str, place: &str, mask: Mask) {
        self.masks.entry(group.to_owned()).or_default().entry(place.to_owned()).or_insert(mask);
    }

    pub fn template(&self, group: &str, place: &str) -> Option<&Template> {
        self.templates.get(group)?.get(place)
    }

    /// Masks the part of a place in which the values of two runs differ. A status has messages, not settings.
    pub fn add_part(&mut self, group: &str, place: &str, mask: Mask, values: [&[Value]; 2]) {
        self.add(group, place, mask);
        if !place.starts_with("/status/") {
            let templates = self.templates.entry(group.to_owned()).or_default();
            let texts = values.map(|all| all.iter().map(|it| plain(group, place, it)).collect());
            let template = Template::learn(templates.remove(place), texts);
            templates.extend(template.map(|it| (place.to_owned(), it)));
        }
    }

    /// Removes from the fields of an object what is not compared.
    pub fn apply(&self, group: &str, fields: Fields) -> Fields {
        self.separate("", group, fields, &mut Choices::new())
    }

    /// As [`Tolerance::apply`] for the object with this key. It adds the hidden values to `choices`.
    pub fn separate(
        &self,
        key: &str,
        group: &str,
        fields: Fields,
        choices: &mut Choices,
    ) -> Fields {
        let mut choose = |shape, place: &str, value, is_exclusive| {
            let is_counted = self.mask(group, place) == Some(Mask::Shared);
            let (group, place) = (group.to_owned(), place.to_owned());
            let choice = Choice { group, place, value, is_exclusive, is_counted };
            choices.entry(shape).or_default().push(choice);
        };
        if let Some([_, word, _]) = self.split_numbered(key) {
            choose(renaming::shape(group, NAME), NAME, word.to_owned(), false);
        }
        let masks = self.masks.get(group).into_iter().flatten();
        let parents: Vec<_> =
            masks.filter(|it| *it.1 == Mask::RandomSteps).map(|it| it.0).collect();
        let mut compared = Fields::new();
        for (place, mut values) in fields {
            let hidden = parents.iter().find_map(|parent| {
                let below = place.strip_prefix(*parent)?.strip_prefix('/')?;
                Some(format!("{parent}/*{}", below.find('/').map_or("", |end| &below[end..])))
            });
            let place = hidden.unwrap_or(place);
            let mask = self.mask(group, &place);
            if mask == Some(Mask::Optional) || self.ignores_place(group, &place) {
                continue;
            }
            for value in &mut values {
                let is_address = value.as_str().is_some_and(|it| it.parse::<IpAddr>().is_ok());
                if !is_address && mask.is_none_or(|it| it == Mask::RandomSteps) {
                    continue;
                }
                let own = text(value);
                let is_assigned = mask == Some(Mask::Assigned) || (is_address && mask.is_none());
                let is_fixed = own.is_empty()
                    || (is_assigned && self.given.has(&own))
                    || (is_unhealthy(&place, value)
                        && !self.racy.contains(&(group.to_owned(), place.clone())));
                if is_fixed {
                    continue;
                }
                *value = match self.template(group, &place) {
                    _ if mask.is_none() => ADDRESS.into(),
                    Some(template) => template.hide(&plain(group, &place, value)).into(),
                    None => ANY.into(),
                };
                // The entries of one object can be the holders, as in a table of ports.
                let is_entry =
                    mask == Some(Mask::Assigned) && self.mask(collection(group), &place).is_none();
                let field = if is_entry { parent(&place) } else { &place };
                let is_exclusive = is_assigned || (mask == Some(Mask::Random) && is_id(&own));
                let shape = match mask {
                    Some(Mask::Shared) => renaming::kin(group, &place),
                    _ => renaming::shape(group, field),
                };
                choose(shape, &place, own, is_exclusive);
            }
            let all = compared.entry(place).or_default();
            all.append(&mut values);
            if all.len() > 1 {
                all.sort_by_cached_key(Value::to_string);
            }
        }
        compared
    }

    fn places<const N: usize>(&self, masks: [Mask; N]) -> impl Iterator<Item = (&String, &String)> {
        self.masks.iter().flat_map(move |(group, places)| {
            places
                .iter()
                .filter(move |it| masks.contains(it.1))
                .map(move |(place, _)| (group, place))
        })
    }

    /// Returns the names and the places that are random.
    pub fn describe_random(&self) -> Vec<String> {
        let places = self.places([Mask::Random, Mask::RandomSteps]);
        self.random_names
            .patterns()
            .chain(places.map(|(group, place)| format!("{group}{place}")))
            .collect()
    }

    /// Returns the patterns of what depends on the timing.
    pub fn describe_varying(&self) -> Vec<String> {
        let places = self.places([Mask::Timing, Mask::Optional, Mask::Assigned, Mask::Shared]);
        let places = places.map(|(group, place)| Pattern::of(group, Some(place)).to_string());
        let periodic = self.periodic.iter().map(|pattern| format!("{pattern} (periodic)"));
        let names =
            self.numbered.iter().map(|(prefix, suffix)| format!("{prefix}*{suffix} (its name)"));
        let roles = self.interchangeable.iter().map(|it| format!("pods/*/{it}* (their roles)"));
        places
            .chain(self.optional.iter().cloned())
            .chain(names)
            .chain(roles)
            .chain(periodic)
            .collect()
    }
}
