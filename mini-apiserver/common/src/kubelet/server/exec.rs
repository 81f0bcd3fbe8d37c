//! `pods/exec`.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::timeout;

use super::channels::{Channels, Event};
use super::{Call, Refusal, Response};
use crate::kubelet::engine::{Execution, Instance, Output};

/// The versions that end with a Status. Earlier ones end with the text of an error, or with nothing.
const V5: &str = "v5.channel.k8s.io";
const V4: &str = "v4.channel.k8s.io";
const V3: &str = "v3.channel.k8s.io";
const V1: &str = "channel.k8s.io";
/// The protocols over WebSocket, and those over SPDY.
const PROTOCOLS: [&[&str]; 2] = [&[V5, V4, V1, ""], &[V4, V3, "v2.channel.k8s.io", V1]];
/// The streams, in the order of their numbers over WebSocket.
const STREAMS: [&str; 5] = ["stdin", "stdout", "stderr", "error", "resize"];
/// The time for which a command waits for the size of its terminal. A real runtime needs about as long to start it.
const SIZE_WAIT: Duration = Duration::from_millis(50);

pub(super) fn answer(call: &Call) -> Result<Response, Refusal> {
    let instances = call.instances().ok_or_else(|| call.lacks_program())?;
    let missing = format!(
        "unable to upgrade connection: container not found ({:?})",
        call.parameter("container")
    );
    let instance =
        instances.into_iter().next().ok_or((StatusCode::INTERNAL_SERVER_ERROR, missing))?;
    let has_terminal = call.flag("tty");
    let mut wanted: Vec<_> =
        STREAMS[..3].iter().copied().filter(|it| call.flag(it)).chain(["error"]).collect();
    wanted.retain(|it| !has_terminal || *it != "stderr");
    if wanted.len() == 1 {
        return Err((
            StatusCode::BAD_REQUEST,
            "you must specify at least 1 of stdin, stdout, stderr".to_owned(),
        ));
    }
    let command = call.parameters("command");
    Channels::accept(call, PROTOCOLS, move |channels, protocol| {
        let can_resize = !channels.is_spdy() || [V4, V3].contains(&protocol);
        wanted.extend((has_terminal && can_resize).then_some("resize"));
        run(channels, protocol, wanted, instance, (command, has_terminal))
    })
}

/// Returns the channel of each stream; `None` if the client has left.
async fn open(
    channels: &mut Channels,
    wanted: &[&'static str],
) -> io::Result<Option<BTreeMap<&'static str, u32>>> {
    let mut streams = BTreeMap::new();
    if !channels.is_spdy() {
        streams.extend(STREAMS.into_iter().zip(0..).filter(|(name, _)| wanted.contains(name)));
        // An empty message tells the client that the connection stands.
        channels
            .send(streams.values().copied().filter(|it| *it > 0).min().unwrap_or(0), &[])
            .await?;
    }
    while channels.is_spdy() && streams.len() < wanted.len() {
        let Some(event) = channels.receive().await? else { return Ok(None) };
        if let Event::Opened(id, headers) = event {
            let name =
                wanted.iter().find(|it| headers.get("streamtype").is_some_and(|kind| kind == *it));
            streams.extend(name.map(|name| (*name, id)));
        }
    }
    Ok(Some(streams))
}

async fn run(
    mut channels: Channels,
    protocol: &str,
    wanted: Vec<&'static str>,
    instance: Arc<dyn Instance>,
    (command, has_terminal): (Vec<String>, bool),
) -> io::Result<()> {
    let Some(streams) = open(&mut channels, &wanted).await? else { return Ok(()) };
    let (sizes, mut early) = (watch::Sender::default(), Vec::new());
    if let Some(channel) = streams.get("resize") {
        let first = async {
            while let Ok(Some(event)) = channels.receive().await {
                match event {
                    Event::Data(id, bytes) if id == *channel => return resize(&sizes, &bytes),
                    event => early.push(event),
                }
            }
        };
        let _ = timeout(SIZE_WAIT, first).await;
    }
    let started = match has_terminal {
        true => instance.exec_in_terminal(command, sizes.subscribe()),
        false => instance.exec(command, false),
    };
    let result = match started.await {
        Ok(execution) => Ok(copy(&mut channels, &streams, execution, (sizes, early)).await?),
        Err(why) => Err(why),
    };
    let status = match result {
        Ok(0) => json!({ "metadata": {}, "status": "Success" }),
        Ok(code) => json!({
            "metadata": {}, "status": "Failure", "reason": "NonZeroExitCode",
            "message": format!("command terminated with non-zero exit code: exit code {code}"),
            "details": { "causes": [{ "reason": "ExitCode", "message": code.to_string() }] },
        }),
        Err(why) => json!({
            "metadata": {}, "status": "Failure", "reason": "InternalError", "code": 500,
            "message": format!("Internal error occurred: error executing command in container: {why}"),
        }),
    };
    let text = status["message"].as_str().map(str::to_owned);
    if let Some(text) = [V5, V4].contains(&protocol).then(|| status.to_string()).or(text) {
        channels.send(streams["error"], text.as_bytes()).await?;
    }
    for channel in streams.values() {
        channels.end(*channel).await?;
    }
    channels.close().await
}

/// Reads the sizes of a terminal, which a client sends as one JSON object after another.
fn resize(sizes: &watch::Sender<[u16; 2]>, bytes: &[u8]) {
    for size in
        serde_json::Deserializer::from_slice(bytes).into_iter::<Value>().map_while(Result::ok)
    {
        // Go reads the names in any case.
        let field = |name: &str| {
            let (_, value) =
                size.as_object()?.iter().find(|(it, _)| it.eq_ignore_ascii_case(name))?;
            u16::try_from(value.as_u64()?).ok()
        };
        if let (Some(columns @ 1..), Some(rows @ 1..)) = (field("width"), field("height")) {
            sizes.send_replace([columns, rows]);
        }
    }
}

/// Passes on the streams of a command, after the events from before its start, and returns its exit code.
async fn copy(
    channels: &mut Channels,
    streams: &BTreeMap<&str, u32>,
    execution: Execution,
    (sizes, early): (watch::Sender<[u16; 2]>, Vec<Event>),
) -> io::Result<i64> {
    let Execution { input, mut output, .. } = execution;
    let [stdin, sizing] = ["stdin", "resize"].map(|name| streams.get(name).copied());
    let mut input = stdin.map(|_| input);
    let mut pass_on = |event| match event {
        Event::Data(id, bytes) if Some(id) == stdin => _ = input.as_ref().map(|it| it.send(bytes)),
        Event::Data(id, bytes) if Some(id) == sizing => resize(&sizes, &bytes),
        Event::Ended(id) | Event::Reset(id) if Some(id) == stdin => input = None,
        _ => {}
    };
    early.into_iter().for_each(&mut pass_on);
    loop {
        let (name, bytes) = tokio::select! {
            biased;
            written = output.recv() => match written.ok_or(io::ErrorKind::ConnectionAborted)? {
                Output::Standard(bytes) => ("stdout", bytes),
                Output::Error(bytes) => ("stderr", bytes),
                Output::Exit(code) => return Ok(code),
            },
            event = channels.receive() => {
                pass_on(event?.ok_or(io::ErrorKind::ConnectionAborted)?);
                continue;
            }
        };
        if let Some(channel) = streams.get(name) {
            channels.send(*channel, &bytes).await?;
        }
    }
}

#[test]
fn size_is_the_last_valid_one_of_a_message() {
    let sizes = watch::Sender::default();
    resize(
        &sizes,
        br#"{"Width":80,"Height":24} {"width":100,"height":30} {"Width":0,"Height":9} {"#,
    );
    assert_eq!(*sizes.borrow(), [100, 30]);
}
