//! Generates the histories of a correct service, for the tests and the benchmark.

use std::time::Duration;

use harness_env::Rng;

use super::{Call, Moment, Outcome};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Op {
    Deposit(u64),
    Withdraw(u64),
    Set(u64),
    Read,
}

/// Only a read tells the balance, so the effects of other calls show late.
pub fn step(balance: &mut u64, operation: &Op) -> u64 {
    match *operation {
        Op::Deposit(amount) => *balance += amount,
        Op::Withdraw(amount) if amount > *balance => return 1,
        Op::Withdraw(amount) => *balance -= amount,
        Op::Set(amount) => *balance = amount,
        Op::Read => return *balance,
    }
    0
}

#[derive(Clone, Copy, Debug)]
pub struct Plan<'a> {
    pub calls: usize,
    pub clients: usize,
    pub kinds: &'a [fn(u64) -> Op],
    pub amounts: u64,
    /// The share of calls with an unknown outcome. Half of them take effect, also after their client has given up.
    pub unknown: f64,
}

pub fn history(plan: Plan, seed: u64) -> Vec<Call<Op, u64>> {
    let rng = &mut Rng::from_key(seed);
    let (mut calls, mut balance) = (Vec::<Call<Op, u64>>::new(), 0);
    // Each client's call, and its reply once it has taken effect.
    let mut busy = vec![None::<(usize, Option<u64>)>; plan.clients];
    let mut late = Vec::new();
    for order in 0.. {
        let now = Moment { order, at: Duration::ZERO };
        let client = rng.below(plan.clients as u64) as usize;
        for operation in late.extract_if(.., |_| rng.chance(0.1)) {
            step(&mut balance, &operation);
        }
        busy[client] = match busy[client] {
            None if calls.len() < plan.calls => {
                let operation = rng.pick(plan.kinds).expect("a kind")(1 + rng.below(plan.amounts));
                let outcome = Outcome::Unknown(String::new());
                calls.push(Call { client, operation, called: now, outcome });
                Some((calls.len() - 1, None))
            }
            None if busy.iter().all(Option::is_none) => break,
            None => None,
            Some((index, None)) if rng.chance(plan.unknown) => {
                late.extend(rng.chance(0.5).then_some(calls[index].operation));
                None
            }
            Some((index, None)) => Some((index, Some(step(&mut balance, &calls[index].operation)))),
            Some((index, Some(reply))) => {
                calls[index].outcome = Outcome::Reply(reply, now);
                None
            }
        };
    }
    calls
}

/// Changes the first reply from the call `from` on.
pub fn falsify(calls: &mut [Call<Op, u64>], from: usize, change: u64) {
    for call in &mut calls[from..] {
        if let (Op::Read | Op::Withdraw(_), Outcome::Reply(reply, _)) =
            (call.operation, &mut call.outcome)
        {
            *reply ^= change;
            return;
        }
    }
}
