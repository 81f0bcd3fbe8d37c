//! A program that draws random numbers from aws-lc, rustls's default provider, repeats.

use anatomy_cluster::{Program, sim};

fn print_random_bytes() {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).unwrap();
    println!("{bytes:?}");
}

#[test]
fn random_numbers_depend_only_on_the_seed() {
    let output = |seed| {
        let program = Program::function(print_random_bytes);
        let run = sim().seed(seed).run(async |sim| {
            let program = program.clone();
            sim.client("app", async move |env| program.output(&env).await).await
        });
        run.value
    };
    assert_eq!(output(1), output(1));
    assert_ne!(output(1), output(2));
}
