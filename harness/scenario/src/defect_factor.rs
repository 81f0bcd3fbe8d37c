//! The factor `defect`, which plants a bug in every etcd member to test the checkers.
//!
//! With the feature `defects`, every scenario that simulates only etcd has this factor.

use mini_etcd::defects::{Defect, Defects};

use super::{Factor, Kind, Settings};

/// The name of the factor.
pub const NAME: &str = "defect";
/// The level without a defect.
const NONE: &str = "none";

/// Returns the factor.
pub(super) fn defect_factor() -> Factor {
    let defects = Defect::ALL.map(Defect::name);
    Factor {
        name: NAME.to_owned(),
        kind: Kind::Latent,
        levels: [NONE].into_iter().chain(defects).map(str::to_owned).collect(),
        assumption: false,
        doc: "a defect injected into every member".to_owned(),
    }
}

/// Returns the defects that `settings` select.
pub fn defects(settings: &Settings) -> Defects {
    let planted = settings.level(NAME).parse::<Defect>();
    planted.map_or_else(|_| Defects::default(), Defects::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::find;

    #[test]
    fn etcd_scenario_has_a_defect_factor_that_defaults_to_none() {
        let scenario = find("etcd-chaos").expect("a built-in scenario");
        let mut settings = scenario.defaults();
        assert_eq!(defects(&settings), Defects::default());
        settings.set(&scenario, "defect=vote-not-synced").expect("a level");
        assert_eq!(defects(&settings), Defects::from(Defect::VoteNotSynced));
        let bank = find("monzo-2017").expect("a built-in scenario");
        assert!(bank.defaults().set(&bank, "defect=vote-not-synced").is_err());
    }
}
