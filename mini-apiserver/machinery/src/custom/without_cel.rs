//! Rules in a build without the feature `cel`: none compiles, so the server rejects their definition.

use std::convert::Infallible;

use serde_json::Value;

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
            expression: Err("the server was built without the feature `cel`".to_owned()),
        };
        crate::items(&schema["x-kubernetes-validations"]).map(rule).collect()
    }
}
