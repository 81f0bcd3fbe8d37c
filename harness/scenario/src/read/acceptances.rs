//! Checks the `[[accept]]` tables against the manifests.

use serde::Deserialize;
use toml::Spanned;

use super::values::duration;
use crate::error::{Problem, not_among, problem};
use crate::manifests::Manifests;
use crate::reference::one_of;
use crate::{Acceptance, AcceptedResult, Operation, tables};

tables! {
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "kebab-case")]
    pub struct Accept {
        /// `deploy`, `rollout`, `pod killed`, `node drained` or `node lost`.
        pub experiment: Spanned<String> => one_of(Operation::ALL.map(Operation::name)),
        /// The workload that is worse. Required, except for `deploy`.
        pub workload: Option<Spanned<String>>,
        /// The largest mean loss that passes, such as `"30s"`, or `"stuck"` for an operation that does not finish.
        pub up_to: Option<Spanned<String>>,
        /// Instead of `up-to`, for `deploy`: an object that the apiserver may reject, such as `deployment/web`.
        pub rejected: Option<Spanned<String>>,
        /// Why you accept it. Every report quotes it.
        pub reason: Spanned<String>,
    }
}

pub(super) fn read(written: &Accept, manifests: &Manifests) -> Result<Acceptance, Problem> {
    let Accept { experiment, workload, up_to, rejected, reason } = written;
    let name = experiment.get_ref();
    let Some(operation) = Operation::ALL.into_iter().find(|known| known.name() == name) else {
        let known = Operation::ALL.map(Operation::name);
        return Err(not_among(experiment.span(), "the experiment", name, known));
    };
    match (workload, operation) {
        (Some(workload), Operation::Deploy) => {
            return Err(problem(
                workload.span(),
                "`deploy` covers all workloads; remove `workload`",
            ));
        }
        (Some(workload), _) if manifests.workload(workload.get_ref()).is_none() => {
            let known = manifests.workloads.iter().map(|known| known.service.as_str());
            return Err(not_among(workload.span(), "the workload", workload.get_ref(), known));
        }
        (Some(_), _) | (None, Operation::Deploy) => {}
        (None, _) => return Err(problem(experiment.span(), "missing field `workload`")),
    }
    let limit = match (up_to, rejected) {
        (Some(limit), None) if limit.get_ref() == "stuck" => AcceptedResult::Stuck,
        (Some(limit), None) => AcceptedResult::Loss(duration(limit)?),
        (None, Some(object)) if operation == Operation::Deploy => {
            AcceptedResult::Rejected(object.get_ref().clone())
        }
        (_, Some(object)) => {
            return Err(problem(
                object.span(),
                "`rejected` needs `experiment = \"deploy\"`, and no `up-to`",
            ));
        }
        (None, None) => return Err(problem(experiment.span(), "missing field `up-to`")),
    };
    let why = reason.get_ref().trim();
    if why.is_empty() {
        return Err(problem(reason.span(), "say why you accept this regression"));
    }
    let workload = workload.as_ref().map(|name| name.get_ref().clone());
    Ok(Acceptance { operation, workload, limit, reason: why.to_owned() })
}
