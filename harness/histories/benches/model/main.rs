//! Measures the check against a model: `cargo bench -p harness-histories`.
//!
//! Three clients make the calls, and a tenth of them have an unknown outcome. Each history is checked as generated,
//! and with a wrong reply in its middle that no call could explain.

mod histories;

use std::time::Instant;

use harness_histories::model::{BUDGET, Call, Outcome, Verdict, check};
use harness_histories::timeline::Moment;
use histories::{Op, Plan, falsify, history, step};

const SEEDS: u64 = 10;

#[expect(clippy::disallowed_methods, reason = "a benchmark measures this machine")]
fn measure(plan: Plan, is_falsified: bool) -> String {
    let (mut times, mut decided) = (Vec::new(), 0);
    for seed in 0..SEEDS {
        let mut calls = history(plan, seed);
        if is_falsified {
            falsify(&mut calls, plan.calls / 2, 1 << 40);
        }
        let began = Instant::now();
        match check(&calls, &0, &step, BUDGET) {
            Verdict::Unknown => {}
            verdict => {
                assert_eq!(matches!(verdict, Verdict::NotLinearizable(_)), is_falsified);
                decided += 1;
            }
        }
        times.push(began.elapsed());
    }
    times.sort();
    format!("{decided:2} of {SEEDS} decided, median {:>8.1?}", times[times.len() / 2])
}

fn main() {
    let wallet: &[fn(u64) -> Op] = &[Op::Deposit, Op::Withdraw, |_| Op::Read];
    let register: &[fn(u64) -> Op] = &[Op::Set, |_| Op::Read];
    println!("model     calls  correct                            wrong");
    for (name, kinds) in [("wallet", wallet), ("register", register)] {
        for calls in [100, 1000] {
            let plan = Plan { calls, clients: 3, kinds, amounts: 100, unknown: 0.1 };
            println!("{name:8} {calls:6}  {}  {}", measure(plan, false), measure(plan, true));
        }
    }
}
