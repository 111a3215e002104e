//! The error that every validation of a scenario returns.

/// A validation error for one key of a scenario.
#[derive(Debug)]
pub(crate) struct InvalidSetting {
    /// The path of the invalid key, such as `["config", "asks"]`.
    pub(crate) path: Vec<String>,
    pub(crate) message: String,
}

impl InvalidSetting {
    pub(crate) fn new(path: &[&str], message: String) -> InvalidSetting {
        InvalidSetting { path: path.iter().map(ToString::to_string).collect(), message }
    }
}

pub(crate) fn invalid(path: &[&str], message: impl Into<String>) -> Result<(), InvalidSetting> {
    Err(InvalidSetting::new(path, message.into()))
}
