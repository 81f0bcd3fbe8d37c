//! The signatures of functions, from `functions.txt`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::types::Ty;

/// One way to call a function. `Ty::Var(0)` and `Ty::Var(1)` stand for any types.
#[derive(Clone, Debug)]
pub struct Signature {
    /// Whether the first argument is the target of a method.
    pub is_method: bool,
    pub arguments: Vec<Ty>,
    pub result: Ty,
}

/// Returns the signatures of a function; none if it does not exist.
pub fn find(name: &str) -> &'static [Signature] {
    static FUNCTIONS: LazyLock<BTreeMap<&str, Vec<Signature>>> = LazyLock::new(read);
    FUNCTIONS.get(name).map_or(&[], Vec::as_slice)
}

fn read() -> BTreeMap<&'static str, Vec<Signature>> {
    let mut functions = BTreeMap::<_, Vec<_>>::new();
    let lines = include_str!("functions.txt").lines();
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (line, choices) = line.split_once(" for ").unwrap_or((line, "dyn"));
        let (names, types) = line.split_once('(').expect("a function has arguments");
        for choice in choices.split(' ') {
            let mut rest = types;
            let arguments = Ty::read_list(&mut rest, choice);
            let result = Ty::read(&mut rest, choice);
            for name in names.split('|') {
                let (arguments, result) = (arguments.clone(), result.clone());
                let signature = Signature { is_method: name.starts_with('.'), arguments, result };
                functions.entry(name.trim_start_matches('.')).or_default().push(signature);
            }
        }
    }
    functions
}
