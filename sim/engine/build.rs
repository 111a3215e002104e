//! Sets `cfg(unoptimised)` if this crate is compiled at `opt-level = 0`.

#[expect(clippy::disallowed_methods, reason = "Cargo names the level in an environment variable")]
fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(unoptimised)");
    if std::env::var("OPT_LEVEL").is_ok_and(|level| level == "0") {
        println!("cargo::rustc-cfg=unoptimised");
    }
}
