//! Integration tests of `squall-check`, built as a single binary.

mod agreement;
mod anomalies;
mod brute;
mod commit_orders;
mod dialects;
mod exports;
mod files;
mod grown;
mod levels;
mod linear;
mod repeats;
mod shelves;
mod told;
mod weaker;

/// Returns the number of histories to compare with brute force: `minimum`, or the value of the
/// environment variable `SQUALL_HISTORIES` if that is larger.
#[expect(clippy::disallowed_methods, reason = "the variable requests a longer test run")]
fn history_count(minimum: u64) -> u64 {
    let requested = std::env::var("SQUALL_HISTORIES").ok().and_then(|text| text.parse().ok());
    requested.map_or(minimum, |requested: u64| requested.max(minimum))
}
