//! Without a fault, the gateway changes nothing.

use super::Project;

#[test]
fn unusual_exchanges_pass_byte_for_byte() {
    let Some(project) = Project::new("") else { return };
    let line = "anatomy search --program 'api=python3 exchanges.py serve' --replay 'no faults' -- python3 exchanges.py";
    project.run(line, 0, &["no finding"]);
}
