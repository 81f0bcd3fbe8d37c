//! `pods/log`.

use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use harness_env::WallTime;
use http::StatusCode;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;

use super::{Call, Refusal, Response};

pub(super) fn answer(call: &Call) -> Result<Response, Refusal> {
    let number = |name| call.parameter(name).parse::<u64>().ok();
    let instances = call.instances().unwrap_or_default();
    // The apiserver has seen whether the latest run has ended.
    let Some(instance) = instances.get(usize::from(call.flag("previous"))).cloned() else {
        return Ok(http::Response::new(Full::default().boxed_unsync()));
    };
    let since = match call.parameters("sinceTime").first() {
        Some(text) => {
            let time = text.parse::<jiff::Timestamp>();
            WallTime::from_unix(
                time.map_err(|it| (StatusCode::BAD_REQUEST, it.to_string()))?.as_second(),
            )
        }
        None => WallTime::default(),
    };
    let (now, age) = (call.env.wall(), number("sinceSeconds").map(Duration::from_secs));
    let (follows, has_times, log) = (call.flag("follow"), call.flag("timestamps"), instance.log());
    let total = log.borrow().end();
    let first = number("tailLines").map_or(0, |count| total.saturating_sub(count as usize));
    let format = move |(at, line): (WallTime, Vec<u8>)| {
        let is_wanted = at >= since && age.is_none_or(|age| now.since(at) <= age);
        let time = jiff::Timestamp::from_nanosecond(at.0.into()).ok().filter(|_| has_times);
        let prefix = time.map_or_default(|time| format!("{time:.9} "));
        is_wanted.then(|| [prefix.into_bytes(), line].concat())
    };
    let state = (log, first, number("limitBytes").map_or(usize::MAX, |it| it as usize), false);
    let parts = stream::unfold(Some(state), move |state| {
        let exited = instance.exited();
        async move {
            let (mut log, next, room, waits) = state?;
            let has_ended = !follows
                || waits
                    && tokio::select! {
                        biased;
                        changed = log.changed() => changed.is_err(),
                        _ = exited => true,
                    };
            let (text, next) = {
                let log = log.borrow_and_update();
                (Vec::from_iter(log.read(next).filter_map(format)).concat(), log.end())
            };
            let part = Bytes::from(text);
            let part = part.slice(..part.len().min(room));
            let room = room - part.len();
            Some((part, (!has_ended && room > 0).then_some((log, next, room, true))))
        }
    });
    Ok(http::Response::new(StreamBody::new(parts.map(|part| Ok(Frame::data(part)))).boxed_unsync()))
}
