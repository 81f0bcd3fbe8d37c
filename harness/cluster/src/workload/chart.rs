//! Draws the calls that no order explains. A column is a start or an end, so the chart shows order and not duration.

use std::fmt::Debug;

use harness_histories::model::{Call, Counterexample, Outcome};

use harness_wire::shorten;

/// The most characters of an operation, a reply or an error.
const TEXT_MAX: usize = 200;
/// The characters from one start or end to the next.
const COLUMN: usize = 2;

fn text(value: &impl Debug) -> String {
    shorten(&format!("{value:?}"), TEXT_MAX)
}

pub(super) fn describe_outcome<Op: Debug, R: Debug>(call: &Call<Op, R>) -> String {
    let outcome = match &call.outcome {
        Outcome::Reply(reply, _) => text(reply),
        Outcome::NoEffect(reason, _) => format!("no effect ({})", shorten(reason, TEXT_MAX)),
        Outcome::Unknown(error) => format!("unknown ({})", shorten(error, TEXT_MAX)),
    };
    format!("{} -> {outcome}", text(&call.operation))
}

/// The first line is the same for all histories, because it tells one failure from another.
pub(super) fn chart<Op: Debug, R: Debug>(
    calls: &[Call<Op, R>],
    found: &Counterexample<R>,
) -> String {
    let shown = || found.shown.iter().map(|index| (*index, &calls[*index]));
    let moments = shown().flat_map(|(_, call)| [Some(call.called), call.returned()]).flatten();
    let moments = Vec::from_iter(moments);
    let column = |moment| COLUMN * moments.iter().filter(|other| **other < moment).count();
    let width = COLUMN * moments.len();

    let mut lines = vec!["no order of these calls explains their replies".to_owned()];
    if found.earlier > 0 {
        lines.push(format!("{:10} ({} earlier calls)", "", found.earlier));
    }
    for (index, call) in shown() {
        let (start, at) = (column(call.called), call.called.at.as_secs_f64());
        let (end, tip) = call.returned().map_or((width - 1, '>'), |end| (column(end), '|'));
        let bar = format!("{:start$}|{}{tip}", "", "-".repeat(end - start - 1));
        let mark = if index == found.culprit { '*' } else { ' ' };
        let outcome = describe_outcome(call);
        lines.push(format!("{at:9.3}s client {:<2} {bar:width$} {mark} {outcome}", call.client));
    }
    let replies = Vec::from_iter(found.alternatives.iter().map(text)).join(" or ");
    lines.push(format!("the model replies {replies} to the call with the *"));
    lines.join("\n")
}
