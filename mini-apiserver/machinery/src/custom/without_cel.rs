//! Rules in a build without the feature `cel`: none compiles, so the server rejects their definition.

use std::convert::Infallible;

use serde_json::Value;

const ABSENT: &str = "the server was built without the feature `cel`";

/// A rule of a schema (`x-kubernetes-validations`).
#[derive(Clone, Debug, PartialEq)]
pub struct Rule {
    /// The source text of the expression.
    pub text: String,
    /// Why the expression does not compile.
    pub expression: Result<Infallible, String>,
}

impl Rule {
    /// Reads the rules of a schema.
    pub fn read(schema: &Value) -> Vec<Self> {
        let rule = |rule: &Value| Rule {
            text: rule["rule"].as_str().unwrap_or_default().to_owned(),
            expression: Err(ABSENT.to_owned()),
        };
        crate::items(&schema["x-kubernetes-validations"]).map(rule).collect()
    }
}

/// The stand-in for expressions over JSON values.
pub mod program {
    use std::convert::Infallible;
    use std::sync::Arc;

    use serde_json::Value;

    use super::super::access::{Access, Authorize};

    pub type Computed = Infallible;

    #[derive(Debug)]
    pub struct Types;

    impl Types {
        pub fn dynamic(_: &[&str]) -> Self {
            Types
        }

        pub fn admission(_: bool, _: bool) -> Self {
            Types
        }

        pub fn define(&mut self, _: &str, _: usize, _: Option<&Program>) {}
    }

    #[derive(Clone, Debug)]
    pub struct Program(Infallible);

    impl Program {
        pub fn compile(_: &str, _: &Types, _: &[&str]) -> Result<Self, String> {
            Err(super::ABSENT.to_owned())
        }

        pub fn compile_message(text: &str, types: &Types) -> Result<Self, String> {
            Program::compile(text, types, &[])
        }

        pub fn reads(&self) -> &[usize] {
            match self.0 {}
        }
    }

    #[derive(Default)]
    pub struct Inputs(());

    impl Inputs {
        pub fn set(&mut self, _: &str, _: &Value) {}

        pub fn set_authorizer(&mut self, _: Arc<Authorize>, _: Access) {}
    }

    pub struct Meter;

    impl Meter {
        pub fn new(_: i64, _: i64) -> Self {
            Meter
        }

        pub fn run(
            &mut self,
            program: &Program,
            _: &Inputs,
            _: &[(&str, &Result<Computed, String>)],
        ) -> Result<Computed, String> {
            match program.0 {}
        }
    }

    pub fn to_json(value: &Computed) -> Result<Value, String> {
        match *value {}
    }
}
