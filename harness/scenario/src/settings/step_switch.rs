//! Settings that leave out one step: `step.3=off`.
//!
//! Every step has such a switch, with or without a factor. No factor can have a dot in its name.
//! Settings contain a switch only while it is off, so it changes no key of a stored run.

use crate::step::SWITCH_PREFIX;
use crate::{Act, Scenario, Step};

impl Scenario {
    /// Returns the step with the switch `name`, and its act.
    pub fn switched_step(&self, name: &str) -> Option<(&Act, &Step)> {
        let number: usize = name.strip_prefix(SWITCH_PREFIX)?.parse().ok()?;
        let mut steps = self.acts.iter().flat_map(|act| act.steps.iter().map(move |s| (act, s)));
        steps.find(|(_, step)| step.number == number)
    }
}

/// Returns the name of a switch and whether `level` is off. An error has a message and the allowed
/// values.
pub(crate) fn read(
    scenario: &Scenario,
    name: &str,
    level: &str,
) -> Result<(String, bool), (String, String)> {
    let Some((_, step)) = scenario.switched_step(name) else {
        let count = scenario.steps().count();
        let help = format!("its {count} steps are numbered from 1, in file order");
        return Err((format!("`{}` has no `{name}`", scenario.name), help));
    };
    match level {
        "on" | "off" => Ok((step.switch(), level == "off")),
        _ => Err((format!("`{name}` has no level `{level}`"), "allowed: on, off".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use crate::{StepTrigger, find};

    #[test]
    fn switch_leaves_out_one_step_and_is_a_setting_only_while_off() {
        let scenario = find("monzo-2017").expect("a valid built-in scenario");
        let mut settings = scenario.defaults();
        settings.set(&scenario, "step.6=off").expect("a step");
        let omitted = scenario.steps().filter(|step| step.trigger(&settings) == StepTrigger::Never);
        assert_eq!(omitted.map(|step| step.switch()).collect::<Vec<_>>(), ["step.6"]);
        assert_eq!(settings.to_arguments(&scenario), " --set step.6=off");
        settings.set(&scenario, "step.6=on").expect("a step");
        assert_eq!(settings, scenario.defaults());
        for (given, message) in [("step.0=off", "numbered from 1"), ("step.1=no", "on, off")] {
            let error = settings.set(&scenario, given).expect_err(given).to_string();
            assert!(error.contains(message), "{error}");
        }
    }
}
