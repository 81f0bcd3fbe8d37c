//! Checks the constraints of a file and of the command line.

use std::collections::BTreeMap;

use super::file;
use super::values::Named;
use crate::error::{Problem, not_among, problem};
use crate::spelling::keyword;
use crate::{Constraint, Factor, Scenario, suggest};

impl Constraint {
    /// Parses `FACTOR=LEVEL,OTHER=LEVEL`, the notation of the command line.
    ///
    /// # Errors
    /// The scenario has no such factor or level. The message contains the allowed ones.
    pub fn read(scenario: &Scenario, given: &str) -> Result<Self, String> {
        let mut forbid = BTreeMap::new();
        for one in given.split(',') {
            let Some((name, level)) = one.split_once('=') else {
                return Err("expected FACTOR=LEVEL,OTHER=LEVEL".to_owned());
            };
            let (name, level) = (keyword(name), keyword(level));
            let (name, level) = (name.as_str(), level.as_str());
            let Some(factor) = scenario.factors.iter().find(|factor| factor.name == name) else {
                let names = scenario.factors.iter().map(|factor| factor.name.as_str());
                let help = suggest::allowed(name, names);
                return Err(format!("`{}` has no factor `{name}`; {help}", scenario.name));
            };
            if !factor.levels.iter().any(|known| known == level) {
                let help = suggest::allowed(level, factor.levels.iter().map(String::as_str));
                return Err(format!("`{name}` has no level `{level}`; {help}"));
            }
            if forbid.insert(name.to_owned(), level.to_owned()).is_some() {
                return Err(format!("the factor `{name}` is given twice"));
            }
        }
        Ok(Constraint { forbid, doc: String::new() })
    }
}

/// Checks the constraints of a file against its factors.
pub(super) fn constraints(
    file: &[file::Constraint],
    factors: &Named<Factor>,
) -> Result<Vec<Constraint>, Problem> {
    let constraint = |written: &file::Constraint| {
        let (mut forbid, mut defaults) = (BTreeMap::new(), true);
        for (name, level) in written.forbid.get_ref() {
            let factor = factors.find(name.get_ref(), name.span())?;
            if !factor.levels.contains(level.get_ref()) {
                let what = format!("for factor {}, the level", factor.name);
                let levels = factor.levels.iter().map(String::as_str);
                return Err(not_among(level.span(), &what, level.get_ref(), levels));
            }
            defaults &= factor.default_level() == level.get_ref();
            forbid.insert(factor.name.clone(), level.get_ref().clone());
        }
        if forbid.len() < 2 {
            let message = "`forbid` needs at least two factors; remove a level from `levels` to forbid \
                           it alone";
            return Err(problem(written.forbid.span(), message));
        }
        if defaults {
            let message = "`forbid` contains only default levels, so a run without overrides would be forbidden";
            return Err(problem(written.forbid.span(), message));
        }
        Ok(Constraint { forbid, doc: written.doc.clone() })
    };
    file.iter().map(constraint).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BUILT_IN, find};

    /// Returns the built-in text with a constraint at its end, and the number of the last line.
    fn with(forbid: &str) -> (String, usize) {
        let text = format!("{}\n[[constraint]]\nforbid = {forbid}\n", BUILT_IN[0].1);
        let line = text.lines().count();
        (text, line)
    }

    #[test]
    fn invalid_constraint_in_a_file_is_rejected_with_its_line() {
        let cases = [
            ("{ likerd = \"1.0.0\", kubernetes = \"1.8\" }", "did you mean `linkerd`?"),
            ("{ linkerd = \"1.0.1\", kubernetes = \"1.8\" }", "did you mean `1.0.0`?"),
            ("{ linkerd = \"1.0.0\", kubernetes = \"2\" }", "allowed: 1.7, 1.5, 1.8, 1.10"),
            ("{ linkerd = \"1.0.0\", mesh-restart = \"forced@14:40\" }", "allowed: reactive, off"),
            ("{ linkerd = \"1.0.0\" }", "needs at least two factors"),
            ("{}", "needs at least two factors"),
            ("{ linkerd = \"0.9.1\", kubernetes = \"1.7\" }", "only default levels"),
            ("{ linkerd = 1, kubernetes = \"1.7\" }", "the level `1` is unknown"),
            ("\"linkerd\"", "map"),
        ];
        for (forbid, expected) in cases {
            let (text, line) = with(forbid);
            let error = Scenario::parse("test", "test.toml", &text).expect_err(forbid);
            let message = format!("{error}; {}", error.allowed().unwrap_or_default());
            assert!(message.contains(expected), "{forbid}: {message}");
            assert_eq!(error.line(), line, "{forbid}: {message}");
        }
        let (text, line) = with("{ linkerd = \"1.0.0\", kubernetes = \"1.8\" }\nwhy = \"\"");
        let error = Scenario::parse("test", "test.toml", &text).expect_err("an unknown key");
        assert_eq!(error.line(), line, "{error}");
    }

    #[test]
    fn settings_are_forbidden_if_all_levels_of_a_constraint_match() {
        let (text, _) =
            with("{ linkerd = \"1.0.0\", mesh-restart = \"forced\" }\ndoc = \"a reason\"");
        let scenario = Scenario::parse("test", "test.toml", &text).expect("a valid constraint");
        let mut settings = scenario.defaults();
        assert_eq!(scenario.forbidden(&settings), None);
        settings.set(&scenario, "linkerd=1.0.0").expect("a level");
        assert_eq!(scenario.forbidden(&settings), None);
        // A constraint ignores the time after the level.
        settings.set(&scenario, "mesh-restart=forced@14:40").expect("a level");
        let found = scenario.forbidden(&settings).expect("a violated constraint");
        assert_eq!(found.describe(), "linkerd=1.0.0 and mesh-restart=forced together (a reason)");
    }

    #[test]
    fn invalid_constraint_argument_is_rejected_with_the_allowed_values() {
        let scenario = find("monzo-2017").expect("a built-in scenario");
        let read = |given: &str| Constraint::read(&scenario, given);
        let both = read("linkerd=1.0.0, kubernetes=1.8").expect("a valid constraint");
        assert_eq!(both.to_string(), "kubernetes=1.8 and linkerd=1.0.0");
        let cases = [
            ("linkerd", "expected FACTOR=LEVEL,OTHER=LEVEL"),
            ("", "expected FACTOR=LEVEL,OTHER=LEVEL"),
            ("likerd=1.0.0,kubernetes=1.8", "did you mean `linkerd`?"),
            ("linkerd=1.0.0,kubernetes=2", "allowed: 1.7, 1.5, 1.8, 1.10"),
            ("services=30", "has no factor `services`"),
            ("linkerd=1.0.0,linkerd=0.9.1", "`linkerd` is given twice"),
        ];
        for (given, expected) in cases {
            let error = read(given).expect_err(given);
            assert!(error.contains(expected), "{given}: {error}");
        }
    }
}
