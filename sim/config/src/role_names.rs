//! The role names that a configuration defines.

use crate::programs::{Config, ROLES};
use squall_engine::sorted::VecSet;
use std::sync::{Mutex, PoisonError};

/// Interns a text, such as a role name, which the engine stores as `&'static str`. Each distinct
/// text is leaked once.
pub fn intern(name: &str) -> &'static str {
    static NAMES: Mutex<VecSet<&str>> = Mutex::new(VecSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = names.iter().copied().find(|known| *known == name) {
        return known;
    }
    let name: &'static str = name.to_string().leak();
    names.insert(name);
    name
}

/// Returns the configured roles that are not among the conventional [`ROLES`].
pub fn configured(config: &Config) -> Vec<&'static str> {
    let names = config.programs.values().flat_map(|program| program.roles.keys());
    let names: VecSet<&str> = names.map(String::as_str).collect();
    names.into_iter().filter(|name| !ROLES.contains(name)).map(intern).collect()
}
