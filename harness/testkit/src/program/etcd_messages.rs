//! Decodes the keys, values and leases in etcd's messages, for the timeline.

use anatomy_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use anatomy_proto::etcdserverpb::request_op::Request;
use anatomy_proto::etcdserverpb::response_op::Response;
use anatomy_proto::etcdserverpb::watch_request::RequestUnion;
use anatomy_proto::mvccpb::event::EventType;
use anatomy_proto::{etcdserverpb as pb, mvccpb, v3electionpb as election, v3lockpb as lock};
use bytes::Bytes;
use prost::Message;

/// The number of bytes of a key or value, and of items of a list, that a line shows.
const BYTES_MAX: usize = 60;
const ITEMS_MAX: usize = 3;

/// What a message says.
#[derive(Default)]
pub(super) struct Content {
    pub text: String,
    /// The keys that the client asks for, compares or receives.
    pub reads: Vec<Bytes>,
    /// The keys that a request puts, unless a comparison fails.
    pub puts: Vec<Bytes>,
    /// Whether a comparison of a transaction failed.
    pub is_rejected: bool,
    /// The store's revision in a response.
    pub revision: i64,
    pub lease: Option<Lease>,
}

/// A change of the lease with this ID.
#[derive(Clone, Copy)]
pub(super) enum Lease {
    Granted { id: i64, ttl: u64 },
    Renewed(i64),
    Revoked(i64),
}

impl From<String> for Content {
    fn from(text: String) -> Self {
        Content { text, ..Content::default() }
    }
}

/// Returns the method's name if the path belongs to the etcd API.
pub(super) fn method(path: &str) -> Option<&str> {
    let (package, rest) = path.split_once('.')?;
    let is_etcd = ["/etcdserverpb", "/v3lockpb", "/v3electionpb"].contains(&package);
    is_etcd.then_some(rest.split_once('/')?.1)
}

/// Returns whether a method can change keys.
pub(super) fn is_write(method: &str) -> bool {
    matches!(method, "Put" | "DeleteRange" | "Txn" | "LeaseRevoke")
        || matches!(method, "Lock" | "Unlock" | "Campaign" | "Proclaim" | "Resign")
}

pub(super) fn request(method: &str, bytes: &[u8]) -> Option<Content> {
    let lease = |id, change| Content { lease: Some(change), ..format!("lease {id:x}").into() };
    Some(match method {
        "Range" => operation(&Request::RequestRange(decode(bytes)?)).1,
        "Put" => operation(&Request::RequestPut(decode(bytes)?)).1,
        "DeleteRange" => operation(&Request::RequestDeleteRange(decode(bytes)?)).1,
        "Txn" => transaction(&decode(bytes)?),
        "Watch" => match decode::<pb::WatchRequest>(bytes)?.request_union? {
            RequestUnion::CreateRequest(it) => range(&it.key, &it.range_end).into(),
            RequestUnion::CancelRequest(it) => format!("cancel watch {}", it.watch_id).into(),
            RequestUnion::ProgressRequest(_) => return None,
        },
        "LeaseKeepAlive" => {
            let id = decode::<pb::LeaseKeepAliveRequest>(bytes)?.id;
            lease(id, Lease::Renewed(id))
        }
        "LeaseRevoke" => {
            let id = decode::<pb::LeaseRevokeRequest>(bytes)?.id;
            lease(id, Lease::Revoked(id))
        }
        "Lock" => decode(bytes).map(|it: lock::LockRequest| leased(quote(&it.name), it.lease))?,
        "Unlock" => quote(&decode::<lock::UnlockRequest>(bytes)?.key).into(),
        "Campaign" => {
            let it: election::CampaignRequest = decode(bytes)?;
            leased(pair(&it.name, &it.value), it.lease)
        }
        "Proclaim" => {
            let it: election::ProclaimRequest = decode(bytes)?;
            pair(&it.leader?.key, &it.value).into()
        }
        "Resign" => quote(&decode::<election::ResignRequest>(bytes)?.leader?.key).into(),
        "Leader" | "Observe" => quote(&decode::<election::LeaderRequest>(bytes)?.name).into(),
        _ => return None,
    })
}

pub(super) fn response(method: &str, bytes: &[u8]) -> Option<Content> {
    let (header, content) = match method {
        "Range" => {
            let it: pb::RangeResponse = decode(bytes)?;
            let count = || format!("count {}", it.count).into();
            (it.header, if it.kvs.is_empty() { count() } else { values(&it.kvs) })
        }
        "Put" => (decode::<pb::PutResponse>(bytes)?.header, Content::default()),
        "DeleteRange" => {
            let it: pb::DeleteRangeResponse = decode(bytes)?;
            (it.header, format!("{} deleted", it.deleted).into())
        }
        "Txn" => {
            let it: pb::TxnResponse = decode(bytes)?;
            let read = it.responses.into_iter().flat_map(|op| match op.response {
                Some(Response::ResponseRange(range)) => range.kvs,
                _ => Vec::new(),
            });
            let read = values(&Vec::from_iter(read));
            let result = if it.succeeded { "succeeded" } else { "comparison failed" };
            let text = join(", ", [result, &read.text]);
            (it.header, Content { text, is_rejected: !it.succeeded, ..read })
        }
        "Watch" => decode(bytes).map(|it: pb::WatchResponse| (it.header, watched(&it)))?,
        "LeaseGrant" => {
            let pb::LeaseGrantResponse { header, id, ttl, .. } = decode(bytes)?;
            let lease = Some(Lease::Granted { id, ttl: ttl.try_into().ok()? });
            (header, Content { lease, ..time_to_live(id, ttl) })
        }
        "LeaseKeepAlive" => {
            let it: pb::LeaseKeepAliveResponse = decode(bytes)?;
            (it.header, time_to_live(it.id, it.ttl))
        }
        "Leader" | "Observe" => {
            let it: election::LeaderResponse = decode(bytes)?;
            (it.header, values(it.kv.as_slice()))
        }
        _ => return None,
    };
    Some(Content { revision: header.map_or(0, |it| it.revision), ..content })
}

fn decode<M: Message + Default>(bytes: &[u8]) -> Option<M> {
    M::decode(bytes).ok()
}

/// Returns the operation's name inside a transaction, and its arguments.
fn operation(request: &Request) -> (&'static str, Content) {
    match request {
        Request::RequestRange(it) => {
            ("get", Content { reads: vec![it.key.clone()], ..range(&it.key, &it.range_end).into() })
        }
        Request::RequestPut(it) => {
            let puts = vec![it.key.clone()];
            ("put", Content { puts, ..leased(pair(&it.key, &it.value), it.lease) })
        }
        Request::RequestDeleteRange(it) => ("delete", range(&it.key, &it.range_end).into()),
        Request::RequestTxn(it) => ("txn", format!("({})", transaction(it).text).into()),
    }
}

fn transaction(txn: &pb::TxnRequest) -> Content {
    let [success, failure] = [&txn.success, &txn.failure]
        .map(|ops| Vec::from_iter(ops.iter().filter_map(|it| it.request.as_ref()).map(operation)));
    let [then, otherwise] = [&success, &failure]
        .map(|ops| list(ops.iter().map(|(name, it)| format!("{name} {}", it.text))));
    let clauses =
        [("if", list(txn.compare.iter().map(comparison))), ("then", then), ("else", otherwise)];
    let clauses = clauses.iter().filter(|it| !it.1.is_empty());
    Content {
        reads: txn.compare.iter().map(|it| it.key.clone()).collect(),
        puts: success.into_iter().flat_map(|(_, it)| it.puts).collect(),
        ..Vec::from_iter(clauses.map(|(word, text)| format!("{word} {text}"))).join(" ").into()
    }
}

fn comparison(compare: &pb::Compare) -> String {
    let operator = match compare.result() {
        CompareResult::Equal => "=",
        CompareResult::Greater => ">",
        CompareResult::Less => "<",
        CompareResult::NotEqual => "!=",
    };
    let value = match &compare.target_union {
        Some(TargetUnion::Value(value)) => quote(value),
        Some(TargetUnion::Lease(id)) => format!("{id:x}"),
        Some(
            TargetUnion::Version(it)
            | TargetUnion::CreateRevision(it)
            | TargetUnion::ModRevision(it),
        ) => it.to_string(),
        None => "0".to_owned(),
    };
    let target = compare.target().as_str_name().to_lowercase();
    format!("{target}({}) {operator} {value}", range(&compare.key, &compare.range_end))
}

fn watched(response: &pb::WatchResponse) -> Content {
    if response.compact_revision > 0 {
        return format!("compacted at revision {}", response.compact_revision).into();
    } else if response.canceled {
        return join(": ", ["canceled", &response.cancel_reason]).into();
    }
    let events = response.events.iter().filter_map(|it| Some((it.r#type(), it.kv.as_ref()?)));
    let text = list(events.clone().map(|(kind, kv)| match kind {
        EventType::Put => format!("put {}", pair(&kv.key, &kv.value)),
        EventType::Delete => format!("delete {}", quote(&kv.key)),
    }));
    Content { reads: events.map(|(_, kv)| kv.key.clone()).collect(), ..text.into() }
}

fn values(kvs: &[mvccpb::KeyValue]) -> Content {
    let text = list(kvs.iter().map(|it| pair(&it.key, &it.value)));
    Content { reads: kvs.iter().map(|it| it.key.clone()).collect(), ..text.into() }
}

fn time_to_live(id: i64, ttl: i64) -> Content {
    match ttl {
        1.. => format!("lease {id:x}, TTL {ttl} s").into(),
        _ => format!("lease {id:x} no longer exists").into(),
    }
}

fn leased(text: String, lease: i64) -> Content {
    if lease == 0 { text.into() } else { format!("{text} with lease {lease:x}").into() }
}

fn range(key: &[u8], end: &[u8]) -> String {
    if end.is_empty() { quote(key) } else { format!("{}..{}", quote(key), quote(end)) }
}

fn pair(key: &[u8], value: &[u8]) -> String {
    format!("{}={}", quote(key), quote(value))
}

pub(super) fn quote(bytes: &[u8]) -> String {
    let shown = &bytes[..bytes.len().min(BYTES_MAX)];
    let more = if shown.len() < bytes.len() { "…" } else { "" };
    match str::from_utf8(shown) {
        Ok(text) => format!("{text:?}{more}"),
        Err(_) => format!("\"{}\"{more}", shown.escape_ascii()),
    }
}

fn list(mut items: impl Iterator<Item = String>) -> String {
    let text = Vec::from_iter(items.by_ref().take(ITEMS_MAX)).join(", ");
    match items.count() {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}

/// Joins the parts that are not empty.
pub(super) fn join<const N: usize>(separator: &str, parts: [&str; N]) -> String {
    Vec::from_iter(parts.into_iter().filter(|it| !it.is_empty())).join(separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_long_and_invalid_requests_fit_on_a_line() {
        let (key, value) = (Bytes::from_static(b"\xff\n"), "x".repeat(1000).into());
        let put = pb::PutRequest { key, value, lease: 255, ..Default::default() };
        let text = request("Put", &put.encode_to_vec()).expect("a request").text;
        assert_eq!(text, format!(r#""\xff\n"="{}"… with lease ff"#, "x".repeat(BYTES_MAX)));
        assert!(request("Put", b"\xff").is_none());
        assert_eq!(method("/shop.Orders/Put"), None);
    }

    #[test]
    fn watch_response_lists_its_first_events() {
        let kv = mvccpb::KeyValue { key: "k".into(), value: "v".into(), ..Default::default() };
        let event = |n| mvccpb::Event { r#type: n % 2, kv: Some(kv.clone()), prev_kv: None };
        let message =
            pb::WatchResponse { events: (0..5).map(event).collect(), ..Default::default() };
        let text = response("Watch", &message.encode_to_vec()).expect("a response").text;
        assert_eq!(text, r#"put "k"="v", delete "k", put "k"="v" and 2 more"#);
    }
}
