//! A fake apiserver whose objects, events and errors are set by the test.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::{Lock, Stream, Tasks};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;

use super::memory::World;

#[derive(Clone)]
pub struct Apiserver {
    state: Arc<Lock<State>>,
}

#[derive(Default)]
struct State {
    /// The JSON of `subsets` by the object's name; `None` if the field is absent.
    objects: BTreeMap<String, Option<String>>,
    version: u64,
    list_status: Option<u16>,
    watch_status: Option<u16>,
    gone_once: bool,
    silent: bool,
    watches: Vec<mpsc::UnboundedSender<Option<String>>>,
    requests: Vec<String>,
}

/// Returns the JSON of subsets with these pods.
pub fn subsets(pods: &[u8]) -> String {
    if pods.is_empty() {
        return "[]".into();
    }
    let ips: Vec<_> = pods.iter().map(|n| format!(r#"{{"ip":"10.0.0.{n}"}}"#)).collect();
    let ports = r#"[{"name":"http","port":80,"protocol":"TCP"}]"#;
    format!(r#"[{{"addresses":[{}],"ports":{ports}}}]"#, ips.join(","))
}

fn object(name: &str, version: u64, subsets: Option<&str>) -> String {
    let metadata = format!(r#"{{"name":"{name}","resourceVersion":"{version}"}}"#);
    let subsets = subsets.map_or_default(|subsets| format!(r#","subsets":{subsets}"#));
    format!(r#"{{"kind":"Endpoints","metadata":{metadata}{subsets}}}"#)
}

impl Apiserver {
    pub async fn start(world: &World, tasks: &Tasks, addr: SocketAddr) -> Self {
        let server = Apiserver { state: Arc::default() };
        let env = world.env("apiserver", addr.ip());
        let listener = env.listen(addr).await.unwrap();
        let accepting = server.clone();
        tasks.spawn(async move {
            let connections = env.tasks();
            while let Ok(stream) = listener.accept().await {
                connections.spawn(accepting.clone().serve(stream));
            }
        });
        server
    }

    /// Sets an object without an event.
    pub fn put(&self, name: &str, subsets: impl Into<String>) {
        let mut state = self.state.lock();
        state.version += 1;
        state.objects.insert(name.into(), Some(subsets.into()));
    }

    /// Sets an object without the field `subsets` and without an event.
    pub fn put_absent(&self, name: &str) {
        self.state.lock().objects.insert(name.into(), None);
    }

    /// Removes an object without an event.
    pub fn remove(&self, name: &str) {
        let mut state = self.state.lock();
        state.version += 1;
        state.objects.remove(name);
    }

    /// Sends an event to every watch.
    pub fn event(&self, kind: &str, name: &str, subsets: &str) {
        let mut state = self.state.lock();
        state.version += 1;
        let object = object(name, state.version, Some(subsets));
        state.send_to_watches(&format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n"));
    }

    /// Sends `text` to every watch.
    pub fn raw(&self, text: &str) {
        self.state.lock().send_to_watches(text);
    }

    /// Responds to the next watch with status 410.
    pub fn gone_once(&self) {
        self.state.lock().gone_once = true;
    }

    /// Ends every watch.
    pub fn end_watches(&self) {
        self.state.lock().watches.clear();
    }

    /// Responds to lists with this status from now on.
    pub fn list_status(&self, status: Option<u16>) {
        self.state.lock().list_status = status;
    }

    /// Responds to watches with this status from now on.
    pub fn watch_status(&self, status: Option<u16>) {
        self.state.lock().watch_status = status;
    }

    /// Responds to no request from now on.
    pub fn silence(&self) {
        self.state.lock().silent = true;
    }

    pub fn version(&self) -> u64 {
        self.state.lock().version
    }

    pub fn watch_count(&self) -> usize {
        let mut state = self.state.lock();
        state.watches.retain(|watch| !watch.is_closed());
        state.watches.len()
    }

    /// Returns the heads of the requests since the last call, in order.
    pub fn requests(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().requests)
    }

    /// Returns the targets of the requests since the last call.
    pub fn targets(&self) -> Vec<String> {
        let requests = self.requests();
        requests.iter().map(|head| head.split(' ').nth(1).unwrap().into()).collect()
    }

    async fn serve(self, mut stream: Box<dyn Stream>) {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            let Ok(byte) = stream.read_u8().await else { return };
            head.push(byte);
        }
        let head = String::from_utf8(head).unwrap();
        let watch = head.contains("watch=true");
        let (response, events) = self.state.lock().respond(head, watch);
        let Some(response) = response else { std::future::pending().await };
        if stream.write_all(response.as_bytes()).await.is_err() {
            return;
        }
        let Some(mut events) = events else { return };
        while let Some(Some(text)) = events.recv().await {
            let chunk = format!("{:x}\r\n{text}\r\n", text.len());
            if stream.write_all(chunk.as_bytes()).await.is_err() {
                return;
            }
        }
        let _ = stream.write_all(b"0\r\n\r\n").await;
    }
}

impl State {
    fn send_to_watches(&mut self, text: &str) {
        self.watches.retain(|watch| watch.send(Some(text.into())).is_ok());
    }

    fn respond(
        &mut self,
        head: String,
        watch: bool,
    ) -> (Option<String>, Option<mpsc::UnboundedReceiver<Option<String>>>) {
        self.requests.push(head);
        if self.silent {
            return (None, None);
        }
        if let Some(status) = if watch { self.watch_status } else { self.list_status } {
            return (Some(format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n")), None);
        }
        if watch && std::mem::take(&mut self.gone_once) {
            return (Some("HTTP/1.1 410 Gone\r\ncontent-length: 0\r\n\r\n".into()), None);
        }
        if watch {
            let (sender, events) = mpsc::unbounded_channel();
            self.watches.push(sender);
            let head = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
            return (Some(head.into()), Some(events));
        }
        let items: Vec<_> = self
            .objects
            .iter()
            .map(|(name, subsets)| object(name, 1, subsets.as_deref()))
            .collect();
        let metadata = format!(r#"{{"resourceVersion":"{}"}}"#, self.version);
        let body = format!(r#"{{"metadata":{metadata},"items":[{}]}}"#, items.join(","));
        let length = body.len();
        (Some(format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{body}")), None)
    }
}
