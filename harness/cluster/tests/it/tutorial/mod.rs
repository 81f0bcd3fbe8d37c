//! The examples of docs/library/tutorial.md and the README.

mod cluster;
mod shop;
mod tickets;

fn rust_blocks(page: &str) -> Vec<&str> {
    page.split("```").filter_map(|block| block.strip_prefix("rust\n")).collect()
}

#[test]
fn tutorial_shows_these_tests() {
    let files = [include_str!("cluster.rs"), include_str!("tickets.rs"), include_str!("shop.rs")];
    assert_eq!(rust_blocks(include_str!("../../../../../docs/library/tutorial.md")), files);
}

#[test]
fn readme_shows_a_reproduction() {
    let shown = rust_blocks(include_str!("../../../../../README.md"))[0];
    assert!(include_str!("../../../../../tests/reproductions/zone_loss.rs").contains(shown));
}
