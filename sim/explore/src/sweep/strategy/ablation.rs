//! Switches off one feature of the guided strategy, for the measurement in `tests/bugs`.

use squall_engine::scenario::ScenarioError;

const VARIABLE: &str = "SQUALL_TEST_SEARCH_WITHOUT";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Feature {
    OpenSettings,
    Sites,
    Series,
}

#[expect(clippy::disallowed_methods, reason = "selects plans, and does not change their runs")]
pub(super) fn disabled_feature() -> Result<Option<Feature>, ScenarioError> {
    Ok(Some(match std::env::var(VARIABLE).unwrap_or_default().as_str() {
        "" => return Ok(None),
        "open-settings" => Feature::OpenSettings,
        "sites" => Feature::Sites,
        "series" => Feature::Series,
        other => {
            let (name, message) = (VARIABLE.to_string(), format!("unknown feature `{other}`"));
            return Err(ScenarioError { name, position: None, message, help: None });
        }
    }))
}
