//! Minimum ratios between the measured rates.

use crate::Load;

/// One measurement.
pub struct Cell {
    pub engine: &'static str,
    pub machines: usize,
    pub load: Load,
    pub rate: f64,
}

/// Prints the result for each ratio. Returns whether all are high enough.
pub fn check(cells: &[Cell]) -> bool {
    let rate = |engine: &str, machines: usize, load: Load| {
        cells
            .iter()
            .find(|c| (c.engine, c.machines, c.load) == (engine, machines, load))
            .map_or(f64::NAN, |c| c.rate)
    };
    let ours = rate("harness-sim", 22, Load::Heartbeats);
    let on_tokio = rate("tokio::net", 22, Load::Heartbeats);
    let classic = rate("classic 10 ms", 22, Load::Heartbeats);
    let (few, many) = (rate("harness-sim", 5, Load::Idle), rate("harness-sim", 100, Load::Idle));
    [
        ("22 machines, heartbeats: harness-sim / classic 10 ms", ours / classic, 3.0),
        ("22 machines, heartbeats: tokio::net / classic 10 ms", on_tokio / classic, 3.0),
        ("idle: harness-sim with 100 machines / with 5", many / few, 0.7),
    ]
    .into_iter()
    .map(|(name, ratio, ratio_min)| {
        let is_met = ratio >= ratio_min;
        let result = if is_met { "ok    " } else { "FAILED" };
        println!("{result} {name}: {ratio:.2} (at least {ratio_min})");
        is_met
    })
    .filter(|is_met| !is_met)
    .count()
        == 0
}
