//! The questions that an expression can ask its `authorizer`.

/// An action whose permission an expression checks. Either `path` or `resource` is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Access {
    /// The namespace and the name of the account that acts; `None` for the sender of the request.
    pub service_account: Option<(String, String)>,
    /// The verb.
    pub verb: String,
    /// The path of a request that concerns no resource.
    pub path: String,
    /// The group of the resource.
    pub group: String,
    /// The resource.
    pub resource: String,
    /// The subresource.
    pub subresource: String,
    /// The namespace.
    pub namespace: String,
    /// The name of the object.
    pub name: String,
}

/// Returns whether an action is allowed, and the reason.
pub type Authorize = dyn Fn(&Access) -> (bool, String) + Send + Sync;
