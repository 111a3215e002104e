//! Sets `cfg(can_trace)` and `SQUALL_ARCH` for the platforms that have a directory in `src/arch`.
//! That needs the feature `trace`.

#[expect(clippy::disallowed_methods, reason = "Cargo names the target in environment variables")]
fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(can_trace)");
    let target = |key| std::env::var(format!("CARGO_CFG_TARGET_{key}")).unwrap_or_default();
    let is_supported = matches!(target("ARCH").as_str(), "x86_64" | "aarch64");
    if target("OS") == "linux" && is_supported && cfg!(feature = "trace") {
        println!("cargo::rustc-cfg=can_trace");
        println!("cargo::rustc-env=SQUALL_ARCH={}", target("ARCH"));
    }
}
