//! Lays out a directed graph in rows, with causes above their effects.
//!
//! An edge that closes a cycle is placed as if it were reversed, and drawn upwards. An edge that
//! spans several rows gets its own lane in each, so that it never passes behind a node.

use std::fmt::Write as _;

use super::DRAWING_WIDTH;

const ROW_NODES_MAX: usize = 4;
const NODE_WIDTH_MAX: f64 = 300.0;
/// The horizontal space between nodes, which is also the width of a lane.
const MARGIN: f64 = 12.0;
/// The vertical space between rows.
const GAP: f64 = 34.0;

/// The box of a node, or a lane without width.
#[derive(Clone, Copy, Default)]
pub struct Place {
    pub center: f64,
    pub y: f64,
    pub width: f64,
    pub height: f64,
}

/// Returns each node's box and each edge's SVG path. `height` gives a node's height for a width.
pub fn layout(
    count: usize,
    edges: &[(usize, usize)],
    height: impl Fn(usize, f64) -> f64,
) -> (Vec<Place>, Vec<String>) {
    let mut rows = assign_rows(count, edges);
    // The places that each edge passes, from top to bottom. Lanes are numbered after the nodes.
    let mut routes = Vec::new();
    for &(from, to) in edges {
        let (upper, lower) = if rows[from] > rows[to] { (from, to) } else { (to, from) };
        let first_lane = rows.len();
        rows.extend((rows[lower] + 1..rows[upper]).rev());
        routes
            .push(Vec::from_iter([upper].into_iter().chain(first_lane..rows.len()).chain([lower])));
    }
    let (mut places, mut top) = (vec![Place::default(); rows.len()], 0.0);
    for row in 0..=rows.iter().copied().max().unwrap_or(0) {
        let mut members = Vec::from_iter((0..rows.len()).filter(|n| rows[*n] == row));
        let nodes = members.partition_point(|n| *n < count);
        let margin = MARGIN.min(DRAWING_WIDTH / 3.0 / members.len() as f64);
        let width =
            ((DRAWING_WIDTH - margin * members.len() as f64) / nodes as f64).min(NODE_WIDTH_MAX);
        let height = members[..nodes].iter().map(|n| height(*n, width)).fold(0.0, f64::max);
        top -= height + GAP;
        for (rank, &n) in members.iter().enumerate() {
            let below = routes.iter().flat_map(|it| it.windows(2)).filter(|it| it[0] == n);
            let below = Vec::from_iter(below.map(|it| places[it[1]].center));
            let center = match below.len() {
                0 => DRAWING_WIDTH * (rank as f64 + 0.5) / nodes as f64,
                count => below.iter().sum::<f64>() / count as f64,
            };
            places[n] =
                Place { center, y: top, width: if n < count { width } else { 0.0 }, height };
        }
        members.sort_by(|one, other| places[*one].center.total_cmp(&places[*other].center));
        separate(&mut places, &members, margin);
    }
    places.iter_mut().for_each(|it| it.y += 1.0 - top);
    let paths =
        edges.iter().zip(&routes).map(|(edge, route)| path(&places, route, route[0] != edge.0));
    (places[..count].to_vec(), paths.collect())
}

/// Returns each node's row, counted from the bottom. Connected nodes never share one.
fn assign_rows(count: usize, edges: &[(usize, usize)]) -> Vec<usize> {
    fn visit(node: usize, edges: &[(usize, usize)], seen: &mut [bool], order: &mut Vec<usize>) {
        if !std::mem::replace(&mut seen[node], true) {
            edges.iter().filter(|it| it.0 == node).for_each(|it| visit(it.1, edges, seen, order));
            order.push(node);
        }
    }
    let (mut seen, mut order) = (vec![false; count], Vec::new());
    (0..count).for_each(|node| visit(node, edges, &mut seen, &mut order));
    let neighbours = |node| {
        let both = edges.iter().flat_map(|&(from, to)| [(from, to), (to, from)]);
        both.filter(move |it| it.0 == node).map(|it| it.1)
    };
    let has_room = |rows: &[Option<usize>], row| {
        rows.iter().filter(|it| **it == Some(row)).count() < ROW_NODES_MAX
    };
    let mut rows = vec![None; count];
    for &node in &order {
        let lowest = neighbours(node).filter_map(|it| rows[it]).max().map_or(0, |row| row + 1);
        rows[node] = (lowest..count).find(|row| has_room(&rows, *row));
    }
    // A node with nothing below it moves up to its causes.
    for &node in &order {
        let Some((own, next)) = rows[node].zip(neighbours(node).filter_map(|it| rows[it]).min())
        else {
            continue;
        };
        rows[node] = (own..next).rfind(|row| has_room(&rows, *row)).or(Some(own));
    }
    rows.into_iter().map(|row| row.expect("there is a row per node")).collect()
}

/// Moves the sorted members of a row apart, and keeps them inside the drawing.
fn separate(places: &mut [Place], members: &[usize], margin: f64) {
    let push = |places: &mut [Place], direction: f64, mut edge: f64| {
        for rank in 0..members.len() {
            let place =
                &mut places[members[if direction > 0.0 { rank } else { members.len() - 1 - rank }]];
            let half = f64::midpoint(place.width, margin);
            let center = (place.center * direction).max(edge + half);
            (place.center, edge) = (center * direction, center + half);
        }
    };
    // The mean of both directions centres siblings over their effect.
    let mut leftwards = places.to_vec();
    push(&mut leftwards, -1.0, f64::MIN);
    push(places, 1.0, f64::MIN);
    members
        .iter()
        .for_each(|n| places[*n].center = f64::midpoint(places[*n].center, leftwards[*n].center));
    push(places, 1.0, 0.0);
    push(places, -1.0, -DRAWING_WIDTH);
}

fn path(places: &[Place], route: &[usize], is_upward: bool) -> String {
    // Edges leave a node towards their other end. The two edges of a short loop lie side by side.
    let port = |own: Place, other: Place| {
        let side = if is_upward { own.width * 0.15 } else { 0.0 };
        own.center
            + side
            + ((other.center - own.center) * 0.25).clamp(-own.width * 0.3, own.width * 0.3)
    };
    let mut points = Vec::from_iter(route.windows(2).flat_map(|two| {
        let (upper, lower) = (places[two[0]], places[two[1]]);
        [(port(upper, lower), upper.y + upper.height + 1.0), (port(lower, upper), lower.y - 1.0)]
    }));
    if is_upward {
        points.reverse();
    }
    let mut path = String::new();
    for [(x, y), (to_x, to_y)] in points.as_chunks().0 {
        // The straight end keeps the arrowhead vertical.
        let straight = to_y - 7.0_f64.copysign(to_y - y);
        let (verb, middle) = (if path.is_empty() { 'M' } else { 'L' }, f64::midpoint(*y, straight));
        let _ = write!(
            path,
            "{verb}{x:.0} {y:.0}C{x:.0} {middle:.0} {to_x:.0} {middle:.0} {to_x:.0} {straight:.0}V{to_y:.0}"
        );
    }
    path
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn loop_has_one_edge_down_and_one_up() {
        let (places, paths) = layout(3, &[(0, 1), (1, 0), (1, 2)], |_, _| 40.0);
        assert_eq!(Vec::from_iter(places.iter().map(|it| it.y)), [1.0, 75.0, 149.0]);
        assert!(paths[0].starts_with("M480 42") && paths[0].ends_with("V74"), "{paths:?}");
        assert!(paths[1].starts_with("M525 74") && paths[1].ends_with("V42"), "{paths:?}");
    }

    proptest! {
        #[test]
        fn nodes_of_any_graph_fit_and_do_not_overlap(mut edges in prop::collection::vec((0..14_usize, 0..14_usize), 0..30)) {
            edges.retain(|it| it.0 != it.1);
            let (places, paths) = layout(14, &edges, |n, _| 30.0 + n as f64);
            prop_assert!(!paths.concat().contains("NaN"));
            for (n, one) in places.iter().enumerate() {
                prop_assert!(one.y > 0.0 && (one.center - DRAWING_WIDTH / 2.0).abs() * 2.0 + one.width < DRAWING_WIDTH);
                for other in places[..n].iter().filter(|it| it.y < one.y + one.height && one.y < it.y + it.height) {
                    prop_assert!((one.center - other.center).abs() > one.width);
                }
            }
        }
    }
}
