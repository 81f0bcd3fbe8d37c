//! A server that does what its argument says after 20 seconds, and then goes on if it can.

use std::process::{Command, abort, exit};
use std::thread;
use std::time::Duration;

fn main() {
    let action = std::env::args().nth(1).expect("an action");
    thread::sleep(Duration::from_secs(20));
    match action.as_str() {
        "nothing" => {}
        "quote" => eprintln!("thread 'main' panicked at a.rs:1:1:\nsays a peer"),
        "exit" => exit(3),
        "main-panic" => panic!("no database"),
        // SAFETY: nothing is mapped there, so the write only ends this process.
        "segfault" => unsafe { std::ptr::dangling_mut::<u8>().write_volatile(0) },
        "abort" => abort(),
        "subprocess" => _ = Command::new("sh").args(["-c", "kill -SEGV $$"]).status(),
        "thread-panic" => _ = thread::spawn(|| panic!("the ledger does not balance")).join(),
        _ => unreachable!("unknown action"),
    }
    thread::sleep(Duration::MAX);
}
