//! How a search on real programs uses a generator: how often, in which rhythm, and on which machines.

/// The search parameters of one kind of injection.
#[derive(Clone, Copy)]
pub(super) struct Profile {
    /// Its share of the seeds. Data is lost when a program ends or a leader changes, so such faults get more.
    pub weight: u32,
    /// The probability of a burst. A burst of pauses or partitions has only brief ones, which few timeouts see.
    pub burst: f64,
    pub targets: Targets,
    /// Whether it needs a second machine to have any effect.
    pub needs_peer: bool,
    /// Whether it takes effect only when the program reaches a point in its code.
    pub waits: bool,
    /// Whether a schedule has it only once, because it is long and a second one would leave no majority.
    pub is_single: bool,
}

/// The machines that a search chooses for an injection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Targets {
    /// Usually one. A pause or a partition of a majority merely stops the system for a while.
    One,
    /// Often a majority, or all.
    Many,
    /// Those that the generator has drawn.
    AsDrawn,
}

impl Profile {
    pub const PLAIN: Self = Profile {
        weight: 1,
        burst: 0.2,
        targets: Targets::One,
        needs_peer: false,
        waits: false,
        is_single: false,
    };
    /// A fault between machines.
    pub const NETWORK: Self = Profile { needs_peer: true, ..Self::PLAIN };
    /// A fault that ends programs at any point.
    pub const CRASH: Self =
        Profile { weight: 3, burst: 1.0, targets: Targets::Many, ..Self::PLAIN };
    /// Most traps hit harmless code, so they get the most seeds.
    pub const TRAP: Self =
        Profile { weight: 6, targets: Targets::AsDrawn, waits: true, ..Self::CRASH };
    /// A `[[fault]]` of the scenario.
    pub const DECLARED: Self = Profile { weight: 3, burst: 0.5, ..Self::PLAIN };
}
