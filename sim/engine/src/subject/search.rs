//! The settings of real programs that a search may change in a plan.
//!
//! These functions are the defaults of [`Subject`](super::Subject)'s methods. A user's wrapper
//! around a subject forwards no hidden method, and its search must not become weaker for that.

use crate::base::units::Span;
use crate::config::plan::Plan;

/// Where the threads of a real program stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub enum Stalls {
    /// The value of `limits.stall_rare`.
    Rare(Span),
    /// The value of `limits.stall_even`.
    Even(Span),
}

pub(super) fn enable_change_steps(plan: &mut Plan) {
    plan.config["change_steps"] = true.into();
}

pub(super) fn enable_stalls(plan: &mut Plan, kind: &str, stalls: Stalls) -> bool {
    let (key, value) = match stalls {
        Stalls::Rare(interval) => ("stall_rare", interval.to_string()),
        Stalls::Even(length) => ("stall_even", length.to_string()),
    };
    let Some(program) = plan.config.pointer_mut(&format!("/programs/{kind}")) else { return false };
    if program["limits"]["stall"] == "0%" {
        return false;
    }
    if program["limits"].get(key).is_none() {
        program["limits"][key] = value.as_str().into();
        plan.varied.push((format!("config.programs.{kind}.limits.{key}"), value));
    }
    true
}
