//! Runs the alerting scenarios: alerts page once and on time, known failure modes cause duplicate
//! or missed pages, and every planted bug is found.

use crate::trial::{check_bug, scenario};
use squall_protocols::alerting::Alerting;

#[test]
fn the_pager_is_told_once_and_in_time() {
    scenario::<Alerting>("steady").seeds(0..20).holds();
    scenario::<Alerting>("half-gone").seeds(0..20).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<Alerting>("everything").seeds(0..20).holds();
}

#[test]
fn alertmanagers_that_are_cut_off_from_each_other_both_page() {
    let partition = scenario::<Alerting>("partition");
    partition.clone().seeds(0..5).finds("paged-once");
    partition.set("faults=[]").seeds(0..10).holds();
}

#[test]
fn who_restarts_more_often_than_alerts_wait_never_pages() {
    let restarts = scenario::<Alerting>("restarts");
    restarts.clone().seeds(0..5).finds("paged-in-time/not-told");
    restarts.set("chaos={}").seeds(0..10).holds();
}

#[test]
fn a_target_that_nobody_knows_is_missed_only_by_absent() {
    let gone = scenario::<Alerting>("gone-target");
    gone.clone().seeds(0..5).finds("paged-in-time/not-told");
    gone.set("config.rule=down-or-absent").seeds(0..10).holds();
}

#[test]
fn finds_restart_resets_for() {
    check_bug::<Alerting>("restart-resets-for", 0, "for-survives-restarts/not-told");
}

#[test]
fn finds_no_staleness_markers() {
    check_bug::<Alerting>("no-staleness-markers", 0, "paged-for-a-reason/too-short");
}
