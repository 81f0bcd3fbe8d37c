//! The variable `authorizer` of admission (apiserver 1.35 `pkg/cel/library/authz.go`).
//!
//! One value stands for each stage of a question. The type checker ensures their order.

use std::fmt;
use std::sync::Arc;

use cel::common::types::{CelBool, CelString, Type};
use cel::{DeclarationError, Env, ExecutionError, add_member_overload};

use super::super::access::{Access, Authorize};
use super::value::{Named, Opaque, fail};

/// A question to an authorizer, and its answer.
#[derive(Clone)]
pub struct Question {
    authorize: Arc<Authorize>,
    access: Access,
    answer: (bool, String),
}

impl Question {
    /// Begins a question.
    pub fn new(authorize: Arc<Authorize>, access: Access) -> Self {
        Question { authorize, access, answer: Default::default() }
    }
}

impl fmt::Debug for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.access.fmt(f)
    }
}

impl PartialEq for Question {
    fn eq(&self, other: &Self) -> bool {
        self.access == other.access
    }
}

impl Named for Question {
    const TYPE: &'static Type = &Type::new_unspecified_type("kubernetes.authorization.Authorizer");
}

type Asked = Opaque<Question>;

/// Declares the methods.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    add_member_overload!(env, fn service_account: (Asked, CelString, CelString) -> Asked)?;
    add_member_overload!(env, fn path: (Asked, CelString) -> Result<Asked>)?;
    add_member_overload!(env, fn group: (Asked, CelString) -> Asked)?;
    add_member_overload!(env, fn resource: (Asked, CelString) -> Result<Asked>)?;
    add_member_overload!(env, fn subresource: (Asked, CelString) -> Asked)?;
    add_member_overload!(env, fn namespace: (Asked, CelString) -> Asked)?;
    add_member_overload!(env, fn name: (Asked, CelString) -> Asked)?;
    add_member_overload!(env, fn select: (Asked, CelString) -> Asked, name = "fieldSelector")?;
    add_member_overload!(env, fn select: (Asked, CelString) -> Asked, name = "labelSelector")?;
    add_member_overload!(env, fn check: (Asked, CelString) -> Asked)?;
    add_member_overload!(env, fn allowed: (Asked) -> CelBool)?;
    add_member_overload!(env, fn reason: (Asked) -> CelString)?;
    add_member_overload!(env, fn errored: (Asked) -> CelBool)?;
    add_member_overload!(env, fn error: (Asked) -> CelString)
}

fn with(asked: &Asked, field: fn(&mut Access) -> &mut String, text: &CelString<'_>) -> Asked {
    let mut asked = asked.clone();
    *field(&mut asked.0.access) = text.inner().to_string();
    asked
}

fn service_account(asked: &Asked, namespace: &CelString<'_>, name: &CelString<'_>) -> Asked {
    let mut asked = asked.clone();
    asked.0.access.service_account = Some((namespace.inner().into(), name.inner().into()));
    asked
}

fn path(asked: &Asked, path: &CelString<'_>) -> Result<Asked, ExecutionError> {
    if path.trim().is_empty() {
        return Err(fail("path must not be empty"));
    }
    Ok(with(asked, |access| &mut access.path, path))
}

fn group(asked: &Asked, group: &CelString<'_>) -> Asked {
    with(asked, |access| &mut access.group, group)
}

fn resource(asked: &Asked, resource: &CelString<'_>) -> Result<Asked, ExecutionError> {
    if resource.trim().is_empty() {
        return Err(fail("resource must not be empty"));
    }
    Ok(with(asked, |access| &mut access.resource, resource))
}

fn subresource(asked: &Asked, subresource: &CelString<'_>) -> Asked {
    with(asked, |access| &mut access.subresource, subresource)
}

fn namespace(asked: &Asked, namespace: &CelString<'_>) -> Asked {
    with(asked, |access| &mut access.namespace, namespace)
}

fn name(asked: &Asked, name: &CelString<'_>) -> Asked {
    with(asked, |access| &mut access.name, name)
}

/// RBAC does not read selectors.
fn select(asked: &Asked, _: &CelString<'_>) -> Asked {
    asked.clone()
}

fn check(asked: &Asked, verb: &CelString<'_>) -> Asked {
    let mut asked = with(asked, |access| &mut access.verb, verb);
    asked.0.answer = (asked.0.authorize)(&asked.0.access);
    asked
}

fn allowed(asked: &Asked) -> CelBool {
    asked.0.answer.0.into()
}

fn reason(asked: &Asked) -> CelString<'static> {
    asked.0.answer.1.clone().into()
}

/// An authorizer that reads objects in memory cannot fail.
fn errored(_: &Asked) -> CelBool {
    false.into()
}

fn error(_: &Asked) -> CelString<'static> {
    String::new().into()
}
