//! A program with assertions of the Antithesis SDK for Rust. They fail if it finds the file that its argument names.

use antithesis_sdk::prelude::*;

fn main() {
    antithesis_init();
    let file = std::env::args().nth(1).expect("a file");
    loop {
        let is_poisoned = std::path::Path::new(&file).exists();
        assert_always!(!is_poisoned, "Rust has no poison", &serde_json::json!({ "file": file }));
        assert_sometimes!(true, "Rust runs");
        assert_sometimes!(false, "Rust wins");
        if is_poisoned {
            assert_unreachable!("Rust is poisoned");
        }
        if file.is_empty() {
            assert_reachable!("Rust has no argument");
        }
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
}
