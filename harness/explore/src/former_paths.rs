//! Compatibility aliases, grouped by the module that re-exports them.

pub(crate) mod in_latent_timeline {
    /// The former name of `lasting_conditions`.
    pub use crate::counterfactual::latent_timeline::lasting_conditions as latent_conditions;
}
