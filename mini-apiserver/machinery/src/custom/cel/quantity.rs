//! Quantities of resources (apiserver 1.35 `pkg/cel/library/quantity.go`).

use std::cmp::Ordering;

use cel::common::types::{CelBool, CelDouble, CelInt, CelString, Type};
use cel::{DeclarationError, Env, ExecutionError, add_member_overload, add_overload};

use super::value::{Named, Opaque, compare_to, fail, is_greater_than, is_less_than};
use crate::quantity::nanos;

const NANO: i128 = 1_000_000_000;

#[derive(Clone, Copy, Debug)]
struct Quantity {
    nanos: i128,
    /// Whether it was written without a fraction. Kubernetes converts no other quantity to an integer.
    is_whole: bool,
}

impl PartialEq for Quantity {
    fn eq(&self, other: &Self) -> bool {
        self.nanos == other.nanos
    }
}

impl Eq for Quantity {}

impl PartialOrd for Quantity {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Quantity {
    fn cmp(&self, other: &Self) -> Ordering {
        self.nanos.cmp(&other.nanos)
    }
}

impl Named for Quantity {
    const TYPE: &'static Type = &Type::new_unspecified_type("kubernetes.Quantity");
}

impl Quantity {
    fn parse(text: &str) -> Result<Self, String> {
        let nanos = nanos(text)?;
        let is_whole = nanos % NANO == 0 && !text.contains(['.', 'n', 'u', 'm']);
        Ok(Quantity { nanos, is_whole })
    }

    fn add(&self, nanos: i128, is_whole: bool) -> Opaque<Self> {
        let nanos = self.nanos.saturating_add(nanos);
        Opaque(Quantity { nanos, is_whole: self.is_whole && is_whole })
    }

    fn to_integer(self) -> Option<i64> {
        i64::try_from(self.nanos / NANO).ok().filter(|_| self.is_whole)
    }
}

/// Declares the functions.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    add_overload!(env, fn quantity: (CelString) -> Result<Opaque<Quantity>>)?;
    add_overload!(env, fn is_quantity: (CelString) -> CelBool)?;
    add_overload!(env, fn sign: (Opaque<Quantity>) -> CelInt)?;
    add_member_overload!(env, fn sign: (Opaque<Quantity>) -> CelInt)?;
    add_member_overload!(env, fn is_integer: (Opaque<Quantity>) -> CelBool)?;
    add_member_overload!(env, fn as_integer: (Opaque<Quantity>) -> Result<CelInt>)?;
    add_member_overload!(env, fn as_approximate_float: (Opaque<Quantity>) -> CelDouble)?;
    add_member_overload!(env, fn add: (Opaque<Quantity>, Opaque<Quantity>) -> Opaque<Quantity>)?;
    add_member_overload!(env, fn add_integer: (Opaque<Quantity>, CelInt) -> Opaque<Quantity>,
        name = "add")?;
    add_member_overload!(env, fn sub: (Opaque<Quantity>, Opaque<Quantity>) -> Opaque<Quantity>)?;
    add_member_overload!(env, fn sub_integer: (Opaque<Quantity>, CelInt) -> Opaque<Quantity>,
        name = "sub")?;
    add_member_overload!(env, fn is_greater_than: (Opaque<Quantity>, Opaque<Quantity>) -> CelBool)?;
    add_member_overload!(env, fn is_less_than: (Opaque<Quantity>, Opaque<Quantity>) -> CelBool)?;
    add_member_overload!(env, fn compare_to: (Opaque<Quantity>, Opaque<Quantity>) -> CelInt)
}

fn quantity(text: &CelString<'_>) -> Result<Opaque<Quantity>, ExecutionError> {
    Quantity::parse(text.inner()).map(Opaque).map_err(fail)
}

fn is_quantity(text: &CelString<'_>) -> CelBool {
    CelBool::from(Quantity::parse(text.inner()).is_ok())
}

fn sign(quantity: &Opaque<Quantity>) -> CelInt {
    CelInt::from(quantity.0.nanos.signum() as i64)
}

fn is_integer(quantity: &Opaque<Quantity>) -> CelBool {
    CelBool::from(quantity.0.to_integer().is_some())
}

fn as_integer(quantity: &Opaque<Quantity>) -> Result<CelInt, ExecutionError> {
    let integer = quantity.0.to_integer();
    integer.map(CelInt::from).ok_or_else(|| fail("cannot convert value to integer"))
}

fn as_approximate_float(quantity: &Opaque<Quantity>) -> CelDouble {
    CelDouble::from(quantity.0.nanos as f64 / NANO as f64)
}

fn add(a: &Opaque<Quantity>, b: &Opaque<Quantity>) -> Opaque<Quantity> {
    a.0.add(b.0.nanos, b.0.is_whole)
}

fn add_integer(a: &Opaque<Quantity>, b: &CelInt) -> Opaque<Quantity> {
    a.0.add(i128::from(*b.inner()) * NANO, true)
}

fn sub(a: &Opaque<Quantity>, b: &Opaque<Quantity>) -> Opaque<Quantity> {
    a.0.add(b.0.nanos.saturating_neg(), b.0.is_whole)
}

fn sub_integer(a: &Opaque<Quantity>, b: &CelInt) -> Opaque<Quantity> {
    a.0.add(i128::from(*b.inner()) * -NANO, true)
}
