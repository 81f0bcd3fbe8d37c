//! Parses a scenario, with its defaults or with the settings of a run.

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
