//! Renders the comparison of the simulated etcd with a real one.

use super::evidence::{note, seeds};
use super::table::Table;
use harness_explore::fidelity::Row;
use harness_scenario::{Scenario, escape};

/// Renders the page for a part of the system, such as `etcd`.
pub fn fidelity_table(part: &str, scenario: &Scenario, compared: &[u64], rows: &[Row]) -> String {
    let (name, different) =
        (escape::terminal(&scenario.name), rows.iter().filter(|it| !it.agrees).count());
    let mut page = match different {
        0 => format!(
            "{name}: the simulated {part} and the real one agree in all {} observations\n",
            rows.len()
        ),
        _ => format!(
            "{name}: the simulated {part} and the real one differ in {different} of {} observations\n",
            rows.len()
        ),
    };
    let method = "Results agree if both sides produce the same set. Times agree if each side's \
                  median is close to the other side's range: within 1 s for elections, and 10 s \
                  for requests.";
    note(&mut page, &format!("seeds {}. {method}", seeds(compared)));
    let mut table = Table::new(&["observation", "simulated", "real", ""]);
    for Row { what, sides: [model, real], agrees } in rows {
        table.row([
            what.clone(),
            model.clone(),
            real.clone(),
            if *agrees { "" } else { "differs" }.to_owned(),
        ]);
    }
    page + &table.text()
}
