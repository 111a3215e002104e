//! A Rust test binary for `squall exec`.

#[test]
fn case_aborts() {
    std::process::abort();
}

#[test]
fn case_hangs() {
    std::thread::park();
}

#[test]
fn case_passes() {}

#[test]
fn unselected() {
    panic!("the filter was lost");
}

#[test]
#[ignore = "runs in a subprocess"]
fn ignored() {}
