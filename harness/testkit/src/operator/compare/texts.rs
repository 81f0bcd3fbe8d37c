//! Compares a rendered file setting by setting, so that one varying line does not hide the others.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::operator::state::fields::{dotted, flatten, text};
use crate::operator::state::names::Names;
use crate::operator::state::times;

/// The placeholder for a value that is not compared.
pub(crate) const ANY: &str = "<any value>";
const SEPARATORS: [char; 4] = ['=', ':', ' ', '\t'];

/// Returns a value as text, decoded if it is the data of a Secret.
pub(crate) fn plain(group: &str, place: &str, value: &Value) -> String {
    let text = text(value);
    let is_encoded = group.starts_with("secrets/") && place.starts_with("/data/");
    let decoded = is_encoded.then(|| String::from_utf8(BASE64_STANDARD.decode(&text).ok()?).ok());
    decoded.flatten().map_or(text, |it| times::replace(it, None))
}

/// Splits a text into JSON fields, lines or `key=value` pairs. Any other text has no entries.
fn entries(whole: &str) -> Vec<String> {
    if let Ok(object @ Value::Object(_)) = serde_json::from_str(whole) {
        let fields = flatten("", &object, &Names::default());
        let pairs = fields.iter().flat_map(|(place, all)| all.iter().map(move |it| (place, it)));
        return pairs.map(|(place, value)| format!("{}={value}", dotted(place))).collect();
    }
    let separators: &[char] = match whole.contains('\n') {
        true => &['\n'],
        false if whole.trim_end_matches('=').contains('=') => &[';', ',', ' ', '&'],
        false => return Vec::new(),
    };
    let parts = whole.split(separators).map(str::trim).filter(|it| !it.is_empty());
    parts.map(str::to_owned).collect()
}

/// Returns the name of a setting. The lines of a PEM block have none.
fn key(entry: &str) -> Option<&str> {
    let (key, value) = entry.trim_start_matches("- ").split_once(SEPARATORS)?;
    (!value.trim_matches(SEPARATORS).is_empty() && !key.starts_with("-----")).then_some(key)
}

/// The entries of a text that vary between fault-free runs, and those that do not.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Template {
    /// The settings that all runs have had.
    fixed: BTreeSet<String>,
    /// The keys whose values vary.
    varying: BTreeSet<String>,
    /// Whether keys vary too, or entries without a key.
    is_open: bool,
}

impl Template {
    /// Learns from the texts of one field in two runs. `None` if they have no setting in common.
    pub fn learn(known: Option<Template>, texts: [Vec<String>; 2]) -> Option<Template> {
        let [one, two] =
            texts.map(|all| BTreeSet::from_iter(all.iter().flat_map(|it| entries(it))));
        let mut template = known.unwrap_or_default();
        template.fixed = one.intersection(&two).filter(|it| key(it).is_some()).cloned().collect();
        let [old, new] = [one.difference(&two), two.difference(&one)]
            .map(|own| BTreeSet::from_iter(own.map(|it| key(it))));
        template.is_open |= old != new || old.contains(&None);
        template.varying.extend(old.union(&new).flatten().map(|it| (*it).to_owned()));
        (!template.fixed.is_empty()).then_some(template)
    }

    /// Returns one line for each compared entry of a text.
    pub fn hide(&self, whole: &str) -> String {
        let keys = BTreeSet::from_iter(self.fixed.iter().map(|it| key(it)));
        let hide = |entry: String| match key(&entry) {
            _ if self.fixed.contains(&entry) => Some(entry),
            Some(key) if self.varying.contains(key) => {
                (!self.is_open).then(|| format!("{key}={ANY}"))
            }
            key if self.is_open && !keys.contains(&key) => None,
            _ => Some(entry),
        };
        let lines = BTreeSet::from_iter(entries(whole).into_iter().filter_map(hide));
        if lines.is_empty() { ANY.into() } else { lines.into_iter().map(|it| it + "\n").collect() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operator::compare::end_state::tests::{lines, state};
    use crate::operator::compare::tolerance::Tolerance;
    use crate::operator::compare::variation::{learn_choices, learn_random};

    #[test]
    fn varying_setting_hides_no_other() {
        let files = [
            json!("token = RANDOM\nworkers = SIZE\n"),
            json!("- name: a\n  value: RANDOM\n- name: b\n  value: SIZE\n"),
            json!("workers SIZE\nRANDOM\nuser-RANDOM on\n"),
            json!(r#"{"auth": {"token": "RANDOM"}, "workers": SIZE}"#),
            json!("token=RANDOM;workers=SIZE"),
            json!(["--token=RANDOM", "--workers=SIZE"]),
        ];
        for (file, key) in files.iter().flat_map(|it| [(it, "configmaps/d/a"), (it, "secrets/d/a")])
        {
            let cluster = |random: &str, size: &str| {
                let filled = file.to_string().replace("RANDOM", random).replace("SIZE", size);
                let mut value: Value = serde_json::from_str(&filled).expect("JSON");
                if key.starts_with("secrets/") && value.is_string() {
                    value = BASE64_STANDARD.encode(text(&value)).into();
                }
                state([(key.to_owned(), json!({ "data": { "file": value } }))])
            };
            for learn in [learn_random, learn_choices] {
                let (expected, mut tolerance) = (cluster("x1", "2"), Tolerance::default());
                learn(&mut tolerance, &expected, &cluster("y2", "2"));
                let count = |size| lines(&cluster("z3", size), &expected, &tolerance).len();
                assert_eq!(["2", "1"].map(count), [0, 1], "{key}: {file}");
            }
        }
    }

    #[test]
    fn later_run_can_show_another_varying_setting() {
        let file = |token: &str, took: u8, size: u8| {
            let data = json!({ "file": format!("token {token}\ntook {took}\nsize {size}") });
            state([("configmaps/d/a".to_owned(), json!({ "data": data }))])
        };
        let (expected, mut tolerance) = (file("a", 1, 2), Tolerance::default());
        learn_random(&mut tolerance, &expected, &file("b", 1, 2));
        learn_choices(&mut tolerance, &expected, &file("c", 5, 2));
        assert_eq!(
            lines(&file("d", 7, 1), &expected, &tolerance),
            [r#"configmaps/d/a: .data.file has the lines "size 1", expected "size 2""#]
        );
    }

    #[test]
    fn certificate_is_random_as_a_whole() {
        let pem = |it| vec![format!("-----BEGIN KEY-----\nMIIB\n{it}==\n-----END KEY-----\n")];
        assert!(Template::learn(None, ["ab", "cd"].map(pem)).is_none());
    }

    proptest::proptest! {
        #[test]
        fn template_makes_its_two_texts_equal(texts in proptest::array::uniform2("k 1\n[abé =:\n-]{0,30}")) {
            let template = Template::learn(None, texts.clone().map(|it| vec![it])).expect("a common line");
            proptest::prop_assert_eq!(template.hide(&texts[0]), template.hide(&texts[1]));
        }
    }
}
