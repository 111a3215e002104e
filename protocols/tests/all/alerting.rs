//! Runs the alerting scenarios. Normally each alert sends one page, on time. The tests also check
//! that known failure modes cause duplicate or missed pages, and that every planted bug is found.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::alerting::Alerting;

#[test]
fn each_alert_sends_one_page_on_time() {
    scenario::<Alerting>("steady").seeds(0..20).holds();
    scenario::<Alerting>("half-gone").seeds(0..20).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Alerting>("everything").seeds(0..20).holds();
}

#[test]
fn partitioned_alertmanagers_send_duplicate_pages() {
    let partition = scenario::<Alerting>("partition");
    partition.clone().seeds(0..5).finds("paged-once");
    partition.set("faults=[]").seeds(0..10).holds();
}

#[test]
fn frequent_restarts_prevent_paging() {
    let restarts = scenario::<Alerting>("restarts");
    restarts.clone().seeds(0..5).finds("paged-in-time/not-told");
    restarts.set("chaos={}").seeds(0..10).holds();
}

#[test]
fn removed_target_triggers_page_only_if_absent_rule_is_configured() {
    let gone = scenario::<Alerting>("gone-target");
    gone.clone().seeds(0..5).finds("paged-in-time/not-told");
    gone.set("config.rule=down-or-absent").seeds(0..10).holds();
}

#[test]
fn finds_restart_resetting_alert_timer() {
    assert_finds_bug::<Alerting>("restart-resets-for", 0, "for-survives-restarts/not-told");
}

#[test]
fn finds_missing_staleness_markers() {
    assert_finds_bug::<Alerting>("no-staleness-markers", 0, "paged-for-a-reason/too-short");
}
