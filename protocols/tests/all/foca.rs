//! Runs the scenarios for the third-party `foca` crate, a SWIM implementation.

use squall::Check;
use squall_protocols::foca::Foca;

fn scenario(name: &str) -> Check {
    squall::check::<Foca>().scenario(&format!("../scenarios/foca/{name}.toml"))
}

#[test]
fn everybody_joins_and_crashes_are_known() {
    scenario("crash").seeds(0..8).holds();
}

#[test]
fn it_comes_together_again_after_storms() {
    scenario("everything").seeds(0..10).holds();
}

#[test]
fn a_run_of_it_is_a_function_of_its_plan() {
    scenario("everything").seeds(0..4).twice_every(1).holds();
}

/// A node restarts under its old identity, which foca forbids, so membership never converges.
#[test]
fn a_name_that_is_used_again_is_found() {
    let check = scenario("bugs/same-name");
    check.clone().seeds(0..10).finds("membership-converges");
    check.set("config.bug=none").seeds(0..10).holds();
}
