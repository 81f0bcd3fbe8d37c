//! The texts of a map of recovery and collapse, for the terminal, HTML and Markdown.

use serde::Serialize;

use crate::terminal::evidence::seeds;
use harness_explore::sweep::{Cell, Recovery, RecoveryMap};
use harness_scenario::Scenario;

/// Explains the cells of all maps.
pub const LEGEND: &str = "Each cell counts seeds: unaffected (·) / failed and recovered (○) / \
    still failing at the end (●). The symbol shows the worst result that at least half of them \
    reach; ● is a collapse. A run is still failing if a journey misses its objective in both \
    halves of the last minute, whether or not the faults have ended.";

/// A map as a table.
#[derive(Serialize)]
pub struct MapView {
    pub title: String,
    /// The seeds, and the settings that all cells share.
    pub evidence: String,
    /// The name of the rows, then the head of each column.
    pub heads: Vec<String>,
    pub rows: Vec<RowView>,
    /// A sentence for each column.
    pub boundary: Vec<String>,
}

#[derive(Serialize)]
pub struct RowView {
    pub value: String,
    pub cells: Vec<CellView>,
}

#[derive(Serialize)]
pub struct CellView {
    pub text: String,
    #[serde(skip)]
    pub result: Option<Recovery>,
    pub class: &'static str,
    pub has_boundary_above: bool,
    pub has_boundary_left: bool,
}

/// Returns the view of each map.
pub fn views(scenario: &Scenario, maps: &[RecoveryMap]) -> Vec<MapView> {
    let origin = |map: &RecoveryMap| format!("version {}, build {}", map.key.text, map.key.build);
    let has_one_origin = maps.iter().all(|map| origin(map) == origin(&maps[0]));
    maps.iter().map(|map| view(scenario, map, (!has_one_origin).then(|| origin(map)))).collect()
}

fn view(scenario: &Scenario, map: &RecoveryMap, origin: Option<String>) -> MapView {
    let axes = [&map.rows].into_iter().chain(&map.columns);
    let axes: Vec<&str> = axes.map(|axis| axis.name.as_str()).collect();
    let settings = &map.key.settings;
    let mut shown: Vec<&str> = settings.non_defaults(scenario).map(|(name, _)| name).collect();
    shown.extend(map.fixed.iter().map(String::as_str));
    let shared = settings.iter().filter(|(name, _)| shown.contains(name) && !axes.contains(name));
    let mut evidence = vec![format!("seeds {}", seeds(&map.seeds()))];
    evidence.extend(shared.map(|(name, value)| format!("{name}={value}")));
    evidence.extend(map.key.until.iter().map(|end| format!("until {end}")).chain(origin));

    let (mut heads, mut boundary) = (vec![map.rows.name.clone()], Vec::new());
    if let Some(axis) = &map.columns {
        for (column, value) in axis.values.iter().enumerate() {
            let head = format!("{}={value}", axis.name);
            boundary.push(format!("{head}: {}", describe_boundary(map, column)));
            heads.push(head);
        }
    } else {
        boundary.push(describe_boundary(map, 0));
        heads.push("seeds".to_owned());
    }
    let rows = map.rows.values.iter().enumerate().map(|(row, value)| RowView {
        value: value.to_string(),
        cells: (0..map.cells[row].len()).map(|column| cell(map, row, column)).collect(),
    });
    let title = format!("Recovery by {}", axes.join(" and "));
    MapView { title, evidence: evidence.join("; "), heads, rows: rows.collect(), boundary }
}

fn cell(map: &RecoveryMap, row: usize, column: usize) -> CellView {
    let cell = &map.cells[row][column];
    let (result, counts) = (cell.median(), cell.counts().map(|count| count.to_string()).join("/"));
    let (class, text) = match result {
        None => ("empty", "no run".to_owned()),
        Some(Recovery::Unharmed) => ("unharmed", format!("· {counts}")),
        Some(Recovery::Recovered) => ("recovered", format!("○ {counts}")),
        Some(Recovery::Collapsed) => ("collapsed", format!("● {counts}")),
    };
    CellView {
        text,
        result,
        class,
        has_boundary_above: row > 0 && cell.has_boundary_with(&map.cells[row - 1][column]),
        has_boundary_left: column > 0 && cell.has_boundary_with(&map.cells[row][column - 1]),
    }
}

/// Names the tried values on both sides of each change in a column.
fn describe_boundary(map: &RecoveryMap, column: usize) -> String {
    let cells = map.rows.values.iter().zip(map.cells.iter().map(|row| &row[column]));
    let tried: Vec<(&f64, &Cell)> = cells.filter(|(_, cell)| cell.median().is_some()).collect();
    let name = &map.rows.name;
    let changes = tried.windows(2).filter(|two| two[0].1.has_boundary_with(two[1].1)).map(|two| {
        let verb = if two[1].1.is_collapsed() { "begins" } else { "ends" };
        format!("{verb} between {name}={} and {}", two[0].0, two[1].0)
    });
    let changes: Vec<String> = changes.collect();
    match tried.first() {
        None => "no run".to_owned(),
        Some(_) if !changes.is_empty() => format!("collapse {}", changes.join(", ")),
        Some((_, cell)) if cell.is_collapsed() => {
            format!("collapse at every tested value of {name}")
        }
        Some(_) => format!("no collapse at any tested value of {name}"),
    }
}
