//! The examples of docs/library and the README.

mod cluster;
mod health;
mod rollout;
mod shop;
mod storm;

fn rust_blocks(page: &str) -> Vec<&str> {
    page.split("```").filter_map(|block| block.strip_prefix("rust\n")).collect()
}

#[test]
fn tutorial_shows_these_tests() {
    let payments = include_str!("../../../../../tests/etcd-client/payments.rs");
    let files = [include_str!("cluster.rs"), payments, include_str!("health.rs")];
    assert_eq!(rust_blocks(include_str!("../../../../../docs/library/tutorial.md")), files);
}

#[test]
fn readme_shows_a_reproduction() {
    let shown = rust_blocks(include_str!("../../../../../README.md"))[0];
    assert!(include_str!("../../../../../tests/reproductions/zone_loss.rs").contains(shown));
}

/// `.ci/tutorial` builds the tutorial's service, runs its search, and compares the report.
#[test]
fn readme_quotes_the_code_of_the_service_tutorial() {
    let readme = include_str!("../../../../../README.md");
    let (_, section) = readme.split_once("\n## The same in `cargo test`\n").expect("the heading");
    let blocks = Vec::from_iter(section.split("```").skip(1).step_by(2));
    assert_eq!(blocks.len(), 1);
    let mut rest = include_str!("../../../../../docs/library/service.md");
    for line in blocks.iter().flat_map(|block| block.lines().skip(1)) {
        if !line.starts_with("//") {
            rest = rest.split_once(line).expect(line).1;
        }
    }
}

#[test]
fn pods_page_shows_these_tests() {
    let page = include_str!("../../../../../docs/library/pods.md");
    assert_eq!(rust_blocks(page), [include_str!("rollout.rs"), include_str!("shop.rs")]);
    assert!(page.contains(include_str!("web.yaml")));
}

#[test]
fn studies_page_shows_this_test() {
    let page = include_str!("../../../../../docs/library/studies.md");
    assert_eq!(
        rust_blocks(page)[..3].join("\n"),
        include_str!("storm.rs").replace("#[ignore = \"slow\"]\n", "")
    );
}
