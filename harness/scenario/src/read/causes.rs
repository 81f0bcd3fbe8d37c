//! Checks the `[[cause]]` tables against the factors.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;
use toml::{Spanned, Value};

use super::file::Factor;
use crate::NamedCause;
use crate::error::{Problem, not_among, problem};
use crate::tables;

tables! {
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Cause {
        /// A short name, such as `human error`.
        pub title: Spanned<String>,
        /// One sentence in plain words, with the versions.
        pub text: Spanned<String>,
        /// The factors that it consists of, each with the level or levels at which it is present.
        /// Without any, every run has the cause.
        #[serde(default)]
        pub factors: BTreeMap<Spanned<String>, Spanned<Value>> => json!({ "additionalProperties": true }),
    }
}

/// Checks all causes.
pub(super) fn causes(written: &[Cause], known: &[Factor]) -> Result<Vec<NamedCause>, Problem> {
    let mut causes: Vec<NamedCause> = Vec::new();
    for next in written {
        let named = NamedCause {
            title: words(&next.title, "title")?,
            text: words(&next.text, "text")?,
            factors: factors(next, known)?,
        };
        if causes.iter().any(|earlier| earlier.title.eq_ignore_ascii_case(&named.title)) {
            let text =
                format!("another cause has the title `{}`; choose a different one", named.title);
            return Err(problem(next.title.span(), text));
        }
        causes.push(named);
    }
    Ok(causes)
}

fn words(written: &Spanned<String>, key: &str) -> Result<String, Problem> {
    match written.get_ref().trim() {
        "" => Err(problem(written.span(), format!("the {key} of a cause must not be empty"))),
        text => Ok(text.to_owned()),
    }
}

/// Checks the factors of one cause.
pub(super) fn factors(
    written: &Cause,
    known: &[Factor],
) -> Result<BTreeMap<String, Vec<String>>, Problem> {
    let mut factors = BTreeMap::new();
    for (name, value) in &written.factors {
        let Some(factor) = known.iter().find(|factor| factor.name.get_ref() == name.get_ref())
        else {
            let names = known.iter().map(|factor| factor.name.get_ref().as_str());
            return Err(not_among(name.span(), "the factor", name.get_ref(), names));
        };
        let allowed = || factor.levels.get_ref().iter().map(|level| level.get_ref().as_str());
        let items =
            value.get_ref().as_array().map_or(std::slice::from_ref(value.get_ref()), Vec::as_slice);
        let levels =
            items.iter().map(|item| item.as_str().map(str::to_owned)).collect::<Option<Vec<_>>>();
        let Some(levels) = levels.filter(|levels| !levels.is_empty()) else {
            return Err(problem(value.span(), "expected a level, or a list of them"));
        };
        if let Some(level) =
            levels.iter().find(|level| allowed().all(|known| known != level.as_str()))
        {
            let what = format!("for factor {}, the level", name.get_ref());
            return Err(not_among(value.span(), &what, level, allowed()));
        }
        factors.insert(name.get_ref().clone(), levels);
    }
    Ok(factors)
}

#[cfg(test)]
mod tests {
    use crate::Scenario;

    fn variant(text: &str) -> Result<Scenario, String> {
        let text = format!("include = 'endpoints-null'\n{text}");
        Scenario::parse("variant", "variant.toml", &text).map_err(|error| error.to_string())
    }

    #[test]
    fn cause_keeps_its_letter_case_and_reads_levels_in_any_spelling() {
        let text = "[[cause]]\ntitle = 'API'\ntext = 'A Bug'\nfactors = { Kubernetes = [1.7, '1.5'], empty-service = 'On' }";
        let scenario = variant(text).expect("a scenario");
        let cause = scenario.causes.last().expect("a cause");
        assert_eq!([&cause.title, &cause.text], ["API", "A Bug"]);
        assert_eq!(cause.factors["kubernetes"], ["1.7", "1.5"]);
        assert_eq!(cause.factors["empty-service"], ["on"]);
    }

    #[test]
    fn unknown_factor_or_level_is_an_error() {
        for (factors, expected) in [
            ("linkered = '0.9.1'", "the factor `linkered` is unknown"),
            ("linkerd = '0.9'", "the level `0.9` is unknown"),
            ("linkerd = []", "expected a level"),
        ] {
            let text =
                format!("cause = [{{ title = 'a', text = 'b', factors = {{ {factors} }} }}]");
            let error = variant(&text).expect_err(factors);
            assert!(error.contains(expected) && error.contains("variant.toml"), "{error}");
        }
    }

    #[test]
    fn blank_or_repeated_words_are_an_error() {
        for (keys, expected) in [
            ("title = '', text = 'b'", "the title of a cause must not be empty"),
            ("title = 'a', text = ' '", "the text of a cause must not be empty"),
            ("title = 'Empty service ', text = 'b'", "another cause has the title"),
        ] {
            let error = variant(&format!("cause = [{{ {keys} }}]")).expect_err(keys);
            assert!(error.contains(expected) && error.contains("variant.toml"), "{error}");
        }
    }

    #[test]
    fn included_causes_go_with_a_factor_or_level_of_any() {
        assert_eq!(variant("").expect("a scenario").causes.len(), 2);
        for text in [
            "factor = [{ name = 'linkerd', remove = true }]",
            "factor = [{ name = 'kubernetes', levels = ['1.5', '1.10'] }]",
        ] {
            let scenario = variant(text).expect(text);
            assert_eq!(scenario.causes, [], "{text}");
            Scenario::parse("saved", "saved.toml", &scenario.source).expect("the merged text");
        }
    }
}
