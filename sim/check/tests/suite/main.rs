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
fn at_least(few: u64) -> u64 {
    let wanted = std::env::var("SQUALL_HISTORIES").ok().and_then(|text| text.parse().ok());
    wanted.map_or(few, |wanted: u64| wanted.max(few))
}
