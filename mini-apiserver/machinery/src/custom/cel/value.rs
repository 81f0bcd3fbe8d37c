//! Values of types that only Kubernetes has.

use std::any::Any;
use std::fmt::Debug;

use cel::ExecutionError;
use cel::common::types::{CelBool, CelInt, Type};
use cel::common::value::{StaticVal, Val};

/// A type with a name in expressions.
pub trait Named: Clone + Debug + PartialEq + Send + Sync + 'static {
    /// The type.
    const TYPE: &'static Type;
}

/// A value that only functions can read.
#[derive(Clone, Debug)]
pub struct Opaque<T>(pub T);

impl<T: Named> Val for Opaque<T> {
    fn get_type(&self) -> &Type {
        T::TYPE
    }

    fn cel_type() -> &'static Type {
        T::TYPE
    }

    fn equals(&self, other: &dyn Val) -> bool {
        other.downcast_ref::<Self>().is_some_and(|other| other.0 == self.0)
    }

    fn clone_as_boxed<'v>(&self) -> Box<dyn Val + 'v> {
        Box::new(self.clone())
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl<T: Named> StaticVal for Opaque<T> {}

/// Returns the error of a function.
pub fn fail(message: impl ToString) -> ExecutionError {
    ExecutionError::function_error("", message)
}

/// `a.isGreaterThan(b)`
pub fn is_greater_than<T: PartialOrd>(a: &Opaque<T>, b: &Opaque<T>) -> CelBool {
    CelBool::from(a.0 > b.0)
}

/// `a.isLessThan(b)`
pub fn is_less_than<T: PartialOrd>(a: &Opaque<T>, b: &Opaque<T>) -> CelBool {
    CelBool::from(a.0 < b.0)
}

/// `a.compareTo(b)`
pub fn compare_to<T: Ord>(a: &Opaque<T>, b: &Opaque<T>) -> CelInt {
    CelInt::from(a.0.cmp(&b.0) as i64)
}
