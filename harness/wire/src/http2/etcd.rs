//! Shows the keys in the messages of etcd. The field numbers are those of its `rpc.proto`.

use super::protobuf::{Value, fields};
use crate::event::Sender::{self, Client, Server};
use crate::text::printable;

const KEYS_SHOWN: usize = 3;

/// Returns `None` for a message of another service, or one without keys.
pub(super) fn text(name: &str, sender: Sender, message: &[u8]) -> Option<String> {
    let is_set = |message, number| fields(message).0.iter().any(|(own, _)| *own == number);
    let keys = |path: &[u64]| Vec::from_iter(at(message, path).into_iter().map(printable));
    let mut words = match (name.strip_prefix("etcdserverpb.")?, sender) {
        ("KV/Range" | "KV/Put" | "KV/DeleteRange", Client) => keys(&[1]),
        ("KV/Range", Server) => keys(&[2, 1]),
        ("KV/Txn", Client) => {
            // The comparisons, and then each kind of request in both branches.
            let requests = [2, 3].into_iter().flat_map(|it| [1, 2, 3].map(|kind| [it, kind, 1]));
            let mut all = keys(&[1, 3]);
            for key in requests.flat_map(|path| keys(&path)) {
                all.extend(Some(key).filter(|key| !all.contains(key)));
            }
            all
        }
        ("KV/Txn", Server) if !is_set(message, 2) => vec!["(a comparison has failed)".to_owned()],
        ("Watch/Watch", Client) if is_set(message, 2) => vec!["cancel".to_owned()],
        ("Watch/Watch", Client) => keys(&[1, 1]),
        ("Watch/Watch", Server) if is_set(message, 5) => vec!["compacted".to_owned()],
        ("Watch/Watch", Server) if is_set(message, 4) => {
            [vec!["canceled".to_owned()], keys(&[6])].concat()
        }
        ("Watch/Watch", Server) if is_set(message, 3) => vec!["created".to_owned()],
        ("Watch/Watch", Server) if !is_set(message, 11) => vec!["progress".to_owned()],
        ("Watch/Watch", Server) => {
            let event = |event| {
                let key = at(event, &[2, 1]).first().map_or_default(|key| printable(key));
                format!("{} {key}", if is_set(event, 1) { "DELETE" } else { "PUT" })
            };
            at(message, &[11]).into_iter().map(event).collect()
        }
        ("Lease/LeaseGrant" | "Lease/LeaseKeepAlive", Server) => {
            let seconds = fields(message).0.into_iter().find_map(|field| match field {
                (3, Value::Integer(seconds)) => Some(format!("for {seconds}s")),
                _ => None,
            });
            vec![seconds.unwrap_or_else(|| "expired".to_owned())]
        }
        // Each reply begins with the IDs of its cluster and its member, which would fill the line.
        (_, Server) => Vec::new(),
        (_, Client) => return None,
    };
    if words.len() > KEYS_SHOWN {
        words.splice(KEYS_SHOWN.., ["…".to_owned()]);
    }
    Some(words.join(", "))
}

/// Returns the values at a path of field numbers.
fn at<'a>(message: &'a [u8], path: &[u64]) -> Vec<&'a [u8]> {
    let Some((number, rest)) = path.split_first() else { return vec![message] };
    let inner = |field| match field {
        (own, Value::Bytes(bytes)) if own == *number => at(bytes, rest),
        _ => Vec::new(),
    };
    fields(message).0.into_iter().flat_map(inner).collect()
}
