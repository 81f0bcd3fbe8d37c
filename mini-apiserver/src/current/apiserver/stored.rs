//! An object with its revision in etcd.

use std::sync::{Arc, OnceLock};

use anatomy_proto::mvccpb::KeyValue;
use apimachinery::conversion::Conversion;
use apimachinery::{Resource, Status, json_text, protobuf};
use bytes::Bytes;
use harness_env::Lock;
use serde_json::Value;

/// An object as stored.
#[derive(Debug)]
pub struct Stored {
    /// The object without `kind`. `apiVersion` is that of its storage version, and
    /// `metadata.resourceVersion` is the revision.
    pub value: Value,
    /// The etcd revision of its last write.
    pub revision: i64,
    fields: OnceLock<Bytes>,
    message: OnceLock<Bytes>,
}

impl Stored {
    /// Creates an object as of a revision.
    pub fn new(mut value: Value, revision: i64) -> Self {
        if let Some(fields) = value.as_object_mut() {
            fields.remove("kind");
        }
        value["metadata"]["resourceVersion"] = revision.to_string().into();
        Stored::converted(value, revision)
    }

    /// Creates an object that is not stored, for a dry run.
    pub fn unsaved(mut value: Value) -> Self {
        if let Some(fields) = value.as_object_mut() {
            fields.remove("kind");
        }
        Stored::converted(value, 0)
    }

    /// Creates a copy of an object in another version.
    pub fn converted(value: Value, revision: i64) -> Self {
        Stored { value, revision, fields: OnceLock::new(), message: OnceLock::new() }
    }

    /// Decodes a value of etcd.
    ///
    /// # Errors
    /// 500 if the value is no object.
    pub fn decode(kv: &KeyValue) -> Result<Self, Status> {
        let wrong = |why: String| {
            let key = String::from_utf8_lossy(&kv.key);
            Status::internal(format!(
                "the value of {key} in etcd is unreadable ({why}): repair or delete the object"
            ))
        };
        let value = json_text::decode(&kv.value).map_err(|error| wrong(error.to_string()))?;
        if !value["metadata"].is_object() {
            return Err(wrong("expected a JSON object with metadata".into()));
        }
        Ok(Stored::new(value, kv.mod_revision))
    }

    /// Returns the length of the encodings that were asked for.
    pub fn text_len(&self) -> usize {
        [&self.fields, &self.message].iter().filter_map(|text| text.get()).map(Bytes::len).sum()
    }

    /// Returns the protobuf message of an object of a built-in resource.
    pub fn message(&self, resource: &Resource) -> &Bytes {
        self.message
            .get_or_init(|| protobuf::encode(&resource.schema, &resource.ty, &self.value).into())
    }

    /// Returns the members of the JSON object without its braces, and without `kind` and
    /// `apiVersion`, which depend on the request.
    pub fn fields(&self) -> &Bytes {
        self.fields.get_or_init(|| {
            let text = json_text::encode_without(&self.value, &["apiVersion"]);
            Bytes::copy_from_slice(&text[1..text.len() - 1])
        })
    }
}

/// Converts a stored object to the version of `resource`, without a webhook. Returns `None` if it needs
/// no change.
pub fn served(resource: &Resource, object: &Stored) -> Option<Stored> {
    let value = match &resource.custom {
        Some(custom) => custom.to_served(&resource.api_version(), &object.value)?,
        None => {
            let conversion = Conversion::of(resource)?;
            let mut value = object.value.clone();
            conversion.to_served(&mut value);
            value
        }
    };
    Some(Stored::converted(value, object.revision))
}

/// Returns the value in etcd of an object. Its revision is that of the key.
pub fn encode(object: &Value) -> Bytes {
    json_text::encode_without(object, &["metadata", "resourceVersion"]).into()
}

/// A new object on its way to etcd. The response and the cache share it, whichever learns its
/// revision first; the uid makes its text unique.
pub struct Creation {
    /// The value in etcd.
    pub text: Bytes,
    value: Lock<Value>,
    stored: OnceLock<Arc<Stored>>,
}

impl Creation {
    /// Encodes an object.
    pub fn new(object: Value) -> Arc<Self> {
        Arc::new(Creation {
            text: encode(&object),
            value: Lock::new(object),
            stored: OnceLock::new(),
        })
    }

    /// Takes the object back after a failed write.
    pub fn take(&self) -> Value {
        self.value.lock().take()
    }

    /// Returns the object with the revision of its creation.
    pub fn stored(&self, revision: i64) -> Arc<Stored> {
        self.stored.get_or_init(|| Arc::new(Stored::new(self.take(), revision))).clone()
    }
}
