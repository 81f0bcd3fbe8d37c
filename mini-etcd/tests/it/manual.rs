//! Looks up the flags of the manual.

use std::process::Command;

use test_support::manual as pages;

#[test]
fn flags_of_the_manual_exist() {
    let output = Command::new(env!("CARGO_BIN_EXE_mini-etcd")).arg("--help").output();
    let help = String::from_utf8(output.expect("the program starts").stdout).expect("text");
    for page in [
        include_str!("../../../docs/control-plane/mini-etcd.md"),
        include_str!("../../../docs/contributors/servers.md"),
    ] {
        assert_eq!(pages::unknown_flags(&pages::flag_cells(page), &help), [""; 0]);
    }
}
