//! Parses a scenario, with its defaults or with the settings of a run.

use toml::Table;
use toml::de::DeTable;

use super::document::Document;
use super::include::Sources;
use super::resolve::resolve_with;
use crate::{Error, Scenario, Settings};

/// The most text that the check of the levels in braces reads. A run checks its own levels in any case.
const VARIATION_BYTES_MAX: usize = 1 << 20;

impl Scenario {
    /// Parses the text of the file `file`, and checks it also with the other levels of the names in braces.
    ///
    /// # Errors
    /// The first mistake, with its line.
    pub fn parse(name: &str, file: &str, text: &str) -> Result<Self, Box<Error>> {
        let scenario = resolve_with(name, file, text, None)?;
        for (given, settings) in
            scenario.variations().take(VARIATION_BYTES_MAX / scenario.source.len().max(text.len()))
        {
            resolve_with(name, file, text, Some(&settings))
                .map_err(|error| error.with_setting(&given))?;
        }
        Ok(scenario)
    }

    /// Returns the scenario of a run with `settings`: their values replace the names in braces.
    ///
    /// # Errors
    /// The file is invalid with these values, or the cluster cannot hold its services.
    pub fn with_settings(&self, settings: &Settings) -> Result<Scenario, String> {
        let matters = |name: &str| {
            self.parameters.contains(name) || ["workers", "kubernetes"].contains(&name)
        };
        if !settings.non_defaults(self).any(|(name, _)| matters(name)) {
            return Ok(self.clone());
        }
        let read = resolve_with(&self.name, &self.name, &self.source, Some(settings));
        let Scenario { services, workload, acts, platform, manifests, .. } =
            read.map_err(|error| error.into_message())?;
        Ok(match self.parameters.is_empty() {
            true => self.clone(),
            false => Scenario { services, workload, acts, platform, manifests, ..self.clone() },
        })
    }

    /// Returns settings that differ from the defaults in one name in braces, with each of its levels or with
    /// the ends of its range.
    fn variations(&self) -> impl Iterator<Item = (String, Settings)> {
        let factors = self.factors.iter().map(|it| (&it.name, it.levels[1..].to_vec()));
        let numbers =
            self.numbers.iter().map(|it| (&it.name, vec![it.min.to_string(), it.max.to_string()]));
        let used = factors.chain(numbers).filter(|(name, _)| self.parameters.contains(*name));
        let all = used
            .flat_map(|(name, values)| values.into_iter().map(move |to| format!("{name}={to}")));
        all.filter_map(|given| {
            let mut settings = self.defaults();
            settings.set(self, &given).ok()?;
            self.forbidden(&settings).is_none().then_some((given, settings))
        })
    }
}

/// Replaces the key `include` of a parsed file by the included tables, so that the file can be
/// saved in another folder. `from` is its path.
///
/// # Errors
/// An included file cannot be read or parsed. If the included files have more than services and a
/// workload, the result must also be a valid scenario.
pub fn inline_include(text: &mut Table, from: &str) -> Result<(), String> {
    if !text.contains_key("include") {
        return Ok(());
    }
    let written = toml::to_string(text).map_err(|error| error.to_string())?;
    let root = DeTable::parse(&written).map_err(|error| error.to_string())?;
    let document = Document { root, differs_from_text: false };
    let mut sources = Sources::new(from, &written);
    let loaded = sources.load(&document);
    let located = |problem| sources.error(problem).to_string();
    let included = loaded.and_then(|()| sources.included()).map_err(located)?;
    *text = if included.keys().all(|key| matches!(&**key.get_ref(), "service" | "workload")) {
        sources.merge(document).and_then(|merged| merged.read()).map_err(located)?
    } else {
        // Other tables can have paths to resolve and times to sort.
        let scenario =
            resolve_with(from, from, &written, None).map_err(|error| error.to_string())?;
        scenario.source.parse::<Table>().map_err(|error| error.to_string())?
    };
    Ok(())
}
