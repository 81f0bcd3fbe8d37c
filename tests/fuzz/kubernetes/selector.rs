//! Label and field selectors, and the other small languages in objects: JSON paths, quantities and
//! the schedules of CronJobs.

#![no_main]

use apimachinery::json_path::JsonPath;
use apimachinery::selector::{Label, Selector};
use apimachinery::{Resource, cron, quantity};
use serde_json::json;

fn write(label: &Label) -> String {
    match label {
        Label::In(key, values) => format!("{key} in ({})", values.join(",")),
        Label::NotIn(key, values) => format!("{key} notin ({})", values.join(",")),
        Label::Exists(key) => key.clone(),
        Label::Absent(key) => format!("!{key}"),
        Label::Greater(key, number) => format!("{key}>{number}"),
        Label::Less(key, number) => format!("{key}<{number}"),
    }
}

libfuzzer_sys::fuzz_target!(|text: &str| {
    let pods = Resource::builtin().iter().find(|resource| resource.plural == "pods").expect("pods");
    let pod = json!({
        "metadata": { "name": "a", "labels": { "app": "a", "size": "5" } },
        "spec": { "nodeName": "n", "list": [{ "n": 1 }, { "n": "a" }] },
    });
    if let Ok(labels) = Label::parse_all(text) {
        let parts: Vec<String> = labels.iter().map(write).collect();
        assert_eq!(
            Label::parse_all(&parts.join(",")),
            Ok(labels),
            "a selector parses its own text"
        );
        // Unlike the grammar, a selector also rejects invalid label values.
        let matches = |text: &str| Selector::parse(text, "", pods).ok().map(|it| it.matches(&pod));
        let all = parts.iter().try_fold(true, |all, part| Some(matches(part)? && all));
        assert_eq!(matches(text), all, "a comma means and");
    }
    if let Ok(selector) = Selector::parse("", text, pods) {
        let matches = |text| Selector::parse("", text, pods).expect("a selector").matches(&pod);
        assert_eq!(selector.matches(&pod), text.split(',').all(matches), "a comma means and");
    }
    if let Ok(path) = JsonPath::parse(text) {
        path.find(&pod);
    }
    if let Ok(canonical) = quantity::canonical(text) {
        assert_eq!(quantity::nanos(&canonical), quantity::nanos(text), "{canonical}");
    }
    let now = 1_800_000_000;
    if let Some(next) =
        cron::Schedule::parse(text).ok().and_then(|it| it.next(now, "Europe/Berlin"))
    {
        assert!(next > now);
        assert!(next % 60 == 0 || text.contains("@every"), "only an interval can have seconds");
    }
});
