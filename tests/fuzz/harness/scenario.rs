//! A scenario file is refused with a line that it has, or its defaults can be used.

#![no_main]

use harness_scenario::Scenario;

libfuzzer_sys::fuzz_target!(|text: &str| {
    // Another value would make the parser read a file of this machine.
    let built_in = ["bank", "small-bank", "monzo-2017"].map(|it| format!("include = \"{it}\""));
    let rest = built_in.iter().fold(text.to_owned(), |rest, it| rest.replace(it.as_str(), ""));
    if rest.contains("include") || text.contains("manifest") {
        return;
    }
    match Scenario::parse("fuzz", "fuzz.toml", text) {
        Ok(scenario) => {
            let settings = scenario.defaults();
            assert_eq!(settings.to_arguments(&scenario), "", "defaults need no arguments");
            scenario.forbidden(&settings);
            assert!(scenario.act(&scenario.main_act().name).is_some());
            // The title stands in for the value of `--until`.
            let _ = scenario.parse_until(&scenario.title);
        }
        Err(error) => {
            // A mistake can also be in an included file.
            let is_own = error.to_string().starts_with("fuzz.toml,");
            assert!(
                !is_own || (1..=text.split(['\n', '\r']).count()).contains(&error.line()),
                "{error}"
            );
            assert!(!error.render().is_empty());
        }
    }
});
