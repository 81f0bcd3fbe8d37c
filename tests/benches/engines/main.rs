//! Measures the simulated seconds per second of CPU time for each engine.
//!
//! A leader has a gRPC stream to every other machine. Every 100 ms it wakes, and with the load
//! `heartbeats` it sends 64 bytes on each stream. The engine `floor` has no network: it shows the
//! cost of HTTP/2, gRPC and the runtime. CPU time is used because it depends less on other load.
//!
//! ```text
//! cargo bench -p anatomy-tests --bench engines              # the table
//! cargo bench -p anatomy-tests --bench engines -- --check   # exits with 1 if a ratio is too low
//! ```

mod check;
mod classic;
mod clock;
mod floor;
mod library;
mod load;
mod simulator;

use std::process::ExitCode;
use std::time::Duration;

use clock::Measured;
use library::Sockets;

/// The allocator of the program `anatomy`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The work of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// The leader only wakes.
    Idle,
    /// The leader sends a message to each follower.
    Heartbeats,
}

/// An engine with its name.
struct Engine {
    name: &'static str,
    run: fn(usize, Load, Duration) -> Measured,
}

const ENGINES: [Engine; 6] = [
    Engine { name: "harness-sim", run: simulator::run },
    Engine { name: "listen", run: |n, load, cpu| library::run(n, load, cpu, Sockets::Env) },
    Engine { name: "tokio::net", run: |n, load, cpu| library::run(n, load, cpu, Sockets::Tokio) },
    Engine { name: "classic 10 ms", run: |n, load, cpu| classic::run(n, load, cpu, 10) },
    Engine { name: "classic 1 ms", run: |n, load, cpu| classic::run(n, load, cpu, 1) },
    Engine { name: "floor", run: floor::run },
];
const MACHINES: [usize; 5] = [5, 9, 22, 50, 100];
/// The CPU time of a measurement.
const BUDGET: Duration = Duration::from_millis(50);
/// The number of measurements for a cell. They are many and short, so that changes in the speed of the
/// machine affect all engines alike.
const ROUNDS: usize = 40;

fn main() -> ExitCode {
    clock::stay_on_this_core();
    let args: Vec<String> = std::env::args().skip(1).collect();
    let value = |flag: &str| {
        args.iter().position(|a| a == flag).and_then(|at| args.get(at + 1)).map(String::as_str)
    };
    let only = value("--only");
    let machines: Vec<usize> = match value("--machines").map(str::parse) {
        Some(Ok(n)) if n >= 2 => vec![n],
        Some(_) => {
            eprintln!("--machines must be a number of at least 2");
            return ExitCode::from(2);
        }
        None => MACHINES.to_vec(),
    };
    let mut cells = Vec::new();
    println!("simulated seconds per second of CPU");
    print!("{:>8} {:>10}", "machines", "load");
    let engines: Vec<&Engine> =
        ENGINES.iter().filter(|e| only.is_none_or(|only| e.name.starts_with(only))).collect();
    for engine in &engines {
        print!(" {:>14}", engine.name);
    }
    println!();
    let loads: &[Load] = match value("--load") {
        Some("idle") => &[Load::Idle],
        Some("heartbeats") => &[Load::Heartbeats],
        Some(_) => {
            eprintln!("--load must be idle or heartbeats");
            return ExitCode::from(2);
        }
        None => &[Load::Idle, Load::Heartbeats],
    };
    for &load in loads {
        for &n in &machines {
            print!("{n:>8} {:>10}", format!("{load:?}").to_lowercase());
            let mut rates = vec![Vec::new(); engines.len()];
            // Alternate, so that other load affects all engines.
            for _ in 0..ROUNDS {
                for (engine, rates) in engines.iter().zip(&mut rates) {
                    rates.push((engine.run)(n, load, BUDGET).rate());
                }
            }
            for (engine, rates) in engines.iter().zip(rates) {
                let rate = rates.into_iter().sum::<f64>() / ROUNDS as f64;
                print!(" {rate:>14.1}");
                cells.push(check::Cell { engine: engine.name, machines: n, load, rate });
            }
            println!();
        }
    }
    if args.iter().any(|a| a == "--check") && !check::check(&cells) {
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
