//! Compatibility aliases, grouped by the module that re-exports them.

pub(crate) mod in_latent_timeline {
    /// The former name of `lasting_conditions`.
    pub use crate::counterfactual::latent_timeline::lasting_conditions as latent_conditions;
}

pub mod in_counterfactual {
    pub use crate::explain::{Plan, explain};

    /// Runs all analyses of one run.
    pub mod explain {
        pub use crate::counterfactual::Explanation;
        pub use crate::explain::{Plan, explain};
    }
}
