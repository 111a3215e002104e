//! Tests the commands for real programs. Where the host forbids tracing, the tests that need it are
//! reported as ignored. With `SQUALL_REQUIRE_TRACING=1`, they run and fail instead.

mod compose;
mod containers;
mod defaults;
mod diagnostics;
mod health;
mod images;
mod keep;
mod life_cycle;
mod limits;
mod maelstrom;
mod needs;
mod operations;
mod scaffold;
mod signals;
mod snapshots;
mod test_templates;

use libtest_mimic::{Arguments, Trial};
use operations::{
    api, background, comparisons, descriptions, errors, findings, learned, long_trial,
    observations, outages, recordings, released, scripts, test_command, verdicts,
};
use std::process::{Command, ExitCode};

macro_rules! trials {
    ($($module:ident::$test:ident,)*) => {
        [$(Trial::test(concat!(stringify!($module), "::", stringify!($test)), || {
            $module::$test();
            Ok(())
        })),*]
    };
}

fn is_tracing_forbidden() -> bool {
    let doctor = Command::new(env!("CARGO_BIN_EXE_squall")).arg("doctor").output();
    let report = doctor.expect("squall starts").stdout;
    String::from_utf8_lossy(&report).contains("programs cannot run here")
}

/// Returns the tests that need Redis and etcd. They are ignored unless both are installed.
fn server_trials(skip: bool) -> impl IntoIterator<Item = Trial> {
    let is_missing = |server| Command::new(server).arg("--version").output().is_err();
    let skip = skip || ["redis-server", "etcd"].into_iter().any(is_missing);
    let trials = trials![
        operations::commands_run_among_the_requests_of_the_redis_client,
        operations::gateway_requests_run_among_those_of_the_etcd_client,
    ];
    trials.map(|trial| trial.with_ignored_flag(skip))
}

/// Returns the tests that need Go. They are ignored unless it is installed.
fn go_trials(skip: bool) -> impl IntoIterator<Item = Trial> {
    let skip = skip || Command::new("go").arg("version").output().is_err();
    let trials = trials![
        background::stall_at_a_lock_shows_a_race_in_memory,
        findings::races_at_the_same_lines_of_go_are_shown_together,
    ];
    trials.map(|trial| trial.with_ignored_flag(skip))
}

/// Returns the tests that need curl and jq. They are ignored unless both are installed.
fn script_trials(skip: bool) -> impl IntoIterator<Item = Trial> {
    let is_missing = |tool| Command::new(tool).arg("--version").output().is_err();
    let skip = skip || ["curl", "jq"].into_iter().any(is_missing);
    let trials = trials![
        scripts::pasted_script_gives_a_login_and_a_repro_that_does_not_need_it,
        scripts::script_reaches_the_ready_port_of_an_unnamed_node,
        scripts::bad_scripts_and_postman_collections_are_explained,
        scripts::invented_url_accepts_a_webhook,
        scripts::test_begins_with_failing_writes_and_lists_what_it_has_not_reached,
        scripts::used_up_seat_causes_no_warning,
        scripts::doctor_accepts_a_scenario_with_only_a_login,
        scripts::doctor_script_starts_no_trial,
    ];
    trials.map(|trial| trial.with_ignored_flag(skip))
}

/// `.ci/long slow` runs these tests.
fn slow_trials() -> impl IntoIterator<Item = Trial> {
    let trials = trials![
        operations::verify_counts_operations_that_succeed_late,
        comparisons::rollout_bugs_are_found_and_the_fix_passes,
        verdicts::rare_error_is_excused_but_hides_no_rollout_bug,
        verdicts::fix_needs_the_violated_comparison,
    ];
    trials.map(|trial| trial.with_ignored_flag(true))
}

fn container_trials() -> impl IntoIterator<Item = Trial> {
    trials![
        containers::files_outlast_all_faults_but_those_that_recreate,
        containers::process_1_stops_as_in_a_pid_namespace,
        containers::rollout_keeps_only_volumes_and_needs_the_new_version_to_listen,
        containers::writes_before_time_0_are_durable_except_in_older_plans,
        containers::bind_mounts_keep_their_attributes_and_can_contain_volumes,
        containers::nodes_share_the_files_locks_and_sockets_of_a_volume,
        containers::published_port_of_a_service_reaches_its_sidecar,
        containers::sidecar_and_health_check_reach_the_loopback_interface,
        images::count_of_a_test_depends_only_on_the_mounted_files_that_were_read,
        images::repro_moves_and_packs_with_its_mounts,
        defaults::setup_job_may_have_a_health_check_and_use_the_domain_of_a_network,
        defaults::failed_start_after_a_fault_advises_a_restart_policy,
        containers::exec_reaches_only_the_published_ports,
        containers::exec_is_vacuous_unless_a_fault_meets_the_test,
        containers::restarted_server_needs_no_so_reuseaddr,
        containers::tmpfs_options_extra_hosts_and_the_limit_of_restarts_apply,
        containers::habits_of_compose_files_and_entrypoints_work,
        containers::image_saved_on_another_platform_is_found_in_its_index,
        life_cycle::every_start_has_new_ids_and_memory_except_in_older_plans,
        life_cycle::worker_that_only_exits_after_a_crash_fails_but_a_periodic_job_passes,
        life_cycle::process_1_gets_only_the_signals_that_it_handles,
        life_cycle::process_1_with_threads_and_children_can_crash,
        life_cycle::commands_that_end_with_their_container_have_not_failed,
        life_cycle::input_and_owners_are_those_of_docker_except_in_older_plans,
        life_cycle::host_network_has_one_loopback_interface_with_the_published_ports,
        life_cycle::dependents_wait_for_the_health_checks_of_docker,
        life_cycle::plain_dependency_races_only_in_separate_boots_of_new_plans,
        snapshots::orphans_of_process_1_are_copied_or_reaped,
        snapshots::first_seeds_have_several_boots_except_in_older_plans,
        snapshots::copies_of_a_container_have_the_same_output,
        snapshots::runs_from_one_snapshot_do_not_see_each_other,
        snapshots::sweep_names_the_node_that_boots_again,
    ]
}

fn api_trials() -> impl IntoIterator<Item = Trial> {
    trials![
        learned::experiments_send_single_fields_etags_and_swapped_ids,
        learned::test_is_vacuous_if_only_a_request_without_arguments_works,
        learned::seeds_send_the_setup_of_an_operation,
        recordings::recording_of_pages_finds_a_duplicate_and_the_fix_passes,
        recordings::recorded_session_survives_a_crash_and_hides_its_password,
        recordings::missing_account_and_bad_recordings_are_explained,
        recordings::requests_of_a_test_become_operations,
        learned::trial_continues_in_the_next_test_until_the_programs_change,
        api::derived_operations_find_lost_writes_that_the_control_keeps,
        api::trial_takes_overrides_and_survives_an_operation_that_ends_the_server,
        api::read_back_waits_for_a_value_in_a_shared_session,
        background::job_of_a_killed_worker_is_stuck,
        background::faults_of_dependencies_and_clients_show_their_bugs,
        background::denied_missing_call_fails_although_a_read_shows_it_too,
        background::paused_replica_writes_after_the_other,
        background::rows_show_a_lost_update_that_no_read_does,
        comparisons::pairs_find_a_lost_update_whose_fix_verifies,
        comparisons::pair_may_find_work_in_progress,
        comparisons::pairs_of_rejected_requests_are_vacuous,
        comparisons::state_in_memory_is_lost_and_differs_between_replicas,
        comparisons::rollout_counts_what_clients_see,
        descriptions::uploads_succeed_in_the_trial_and_in_the_printed_scenario,
        descriptions::test_shows_grpc_operations_by_service_and_method,
        descriptions::invented_request_that_cannot_be_encoded_ends_no_search,
        errors::error_inside_a_200_is_a_rejection,
        errors::exception_of_a_race_is_a_failure_unless_it_is_allowed,
        errors::crash_in_the_trial_is_a_failure_with_its_request,
        observations::worker_is_reached_and_experiments_omit_their_boot,
        verdicts::read_backs_tell_fields_apart_and_compare_the_items_of_lists,
        verdicts::read_backs_wait_for_late_resources_and_rate_limits,
        verdicts::rollout_is_blamed_only_for_what_its_controls_do_not_show,
        verdicts::captured_values_stay_out_of_reports_and_exports,
        findings::exported_script_shows_the_race_until_it_is_fixed,
        findings::edit_that_only_hides_a_race_is_not_verified,
        findings::exports_hide_and_encode_credentials_and_read_gzip,
        findings::race_in_c_has_the_lines_of_its_debug_information,
        long_trial::guesses_wait_for_the_second_test_and_the_third_needs_no_trial,
        test_command::finding_is_printed_with_its_repro_while_the_test_runs_and_keeps_its_number,
        test_command::test_repeats_its_findings_and_has_a_baseline,
        test_command::warning_of_a_shard_has_a_repro_after_the_merge,
        test_command::test_without_a_successful_write_is_vacuous,
        test_command::unconfirmed_violation_is_shown_unless_the_baseline_has_it,
        test_command::deadline_abandons_seeds_experiments_and_the_trial,
        test_command::error_leaves_no_earlier_pass,
        test_command::signal_ends_a_test_with_its_result,
        test_command::stored_seed_is_repeated_after_the_deadline_but_not_shrunk_or_measured,
    ]
}

fn outage_trials() -> impl IntoIterator<Item = Trial> {
    trials![
        outages::worker_that_does_not_subscribe_again_is_stuck_until_it_is_fixed,
        outages::late_recovery_warns_and_an_exit_advises_a_restart_policy,
        outages::outages_without_operations_send_the_declared_requests,
        outages::node_with_the_same_port_and_another_protocol_is_no_member,
        outages::later_pass_moves_a_dependency_and_erases_its_data,
        outages::probe_that_stops_working_without_the_outage_has_an_unknown_recovery,
        outages::seed_that_recovers_late_warns_unless_the_limit_is_declared,
        outages::seed_ends_with_concurrent_writes_that_must_settle,
        outages::members_must_agree_but_may_be_stale_or_lose_their_memory,
        outages::leader_may_change_but_some_member_must_accept_writes,
        outages::cluster_is_recognised_by_a_write_that_sends_only_constants,
        outages::race_uses_two_members,
    ]
}

fn released_trials() -> impl IntoIterator<Item = Trial> {
    trials![
        released::repros_of_experiments_and_of_a_rollout_keep_their_violations,
        released::derived_scenario_still_runs,
        released::baseline_still_matches_a_pair_and_a_lost_write,
        released::sweep_of_pairs_still_merges_and_its_trace_opens,
        released::repros_of_a_hold_a_background_fault_and_a_warning_keep_their_violations,
        released::repro_with_a_recorded_login_keeps_its_violation,
        released::stored_test_continues_with_its_findings_and_its_baseline_matches_them,
        released::stored_test_still_merges_and_its_trace_opens,
    ]
}

fn untraced_trials() -> impl Iterator<Item = Trial> {
    trials![
        compose::services_are_translated_and_other_keys_are_listed,
        compose::variables_are_interpolated,
        compose::services_are_renamed_only_if_their_names_are_ambiguous,
        compose::files_saved_on_windows_give_the_same_scenario,
        compose::bad_input_is_one_error_with_its_line_and_writes_nothing,
        images::bad_settings_are_one_error_with_their_line,
        compose::files_are_merged_as_compose_merges_them,
        compose::local_scenario_keeps_the_meaning_of_health_checks_and_paths,
        compose::differences_from_compose_are_warnings,
        compose::errors_in_scenario_keys_point_to_the_compose_file,
        limits::oversized_compose_project_is_one_error_with_its_line,
        limits::large_environments_are_merged,
        operations::bad_declaration_is_one_error_with_its_line,
        needs::another_version_in_the_cache_is_not_used,
        needs::missing_software_is_exit_2_with_the_command_that_doctor_prints,
        needs::patterns_skip_missing_software_and_all_skips_slow_scenarios,
    ]
    .into_iter()
}

fn main() -> ExitCode {
    squall_programs::take_part().unwrap_or_else(run_tests)
}

fn run_tests() -> ExitCode {
    let traced = trials![
        compose::translated_scenario_runs_with_faults,
        compose::project_runs_its_images_in_the_order_of_its_dependencies,
        compose::mounts_are_read_only_or_in_memory_as_requested,
        compose::job_may_end_after_startup_unless_it_declares_a_port,
        compose::published_ports_and_requests_are_the_load,
        compose::services_have_their_aliases_and_addresses,
        test_templates::commands_follow_the_rules_of_their_prefixes,
        test_templates::eventually_kills_drivers_and_finally_waits_for_them,
        test_templates::background_process_survives_its_command_but_not_a_kill,
        test_templates::failed_command_is_a_violation_and_shrinking_removes_the_others,
        test_templates::mistakes_in_a_harness_are_reported,
        test_templates::harness_may_start_slowly_and_gets_only_network_faults,
        defaults::crash_is_a_kill_until_one_key_adds_power_loss,
        defaults::spared_service_is_the_target_of_no_generated_fault,
        defaults::run_reports_each_failed_assertion_unless_it_is_allowed,
        defaults::declared_operations_get_clients_and_errors_have_their_line,
        defaults::known_assertion_hides_no_later_one,
        defaults::resolver_knows_containers_shuffles_replicas_and_lists_unknown_names,
        defaults::attempts_with_the_search_domain_are_not_unresolved,
        defaults::numbered_service_is_shown_under_its_own_name,
        defaults::certificate_from_the_future_gets_the_start_date,
        diagnostics::strace_log_is_written_only_when_requested,
        diagnostics::repro_names_its_commands_and_changed_files,
        health::silent_cluster_is_vacuous,
        health::warnings_are_part_of_every_kind_of_output,
        images::settings_come_from_the_image_unless_overridden,
        images::only_volumes_outlast_a_boot_and_meet_disk_faults,
        images::files_and_copies_go_anywhere_in_the_image,
        images::restart_sends_the_stop_signal_and_can_change_the_image,
        images::health_check_decides_readiness,
        images::entrypoint_drops_privileges_or_gets_advice,
        images::run_is_independent_of_the_cache,
        images::repro_records_the_digest,
        images::inspect_runs_commands_of_the_image,
        images::name_is_exported_once_by_the_installed_tool,
        images::links_of_the_image_never_lead_to_the_host,
        images::shared_layers_merge_as_in_the_image_and_can_be_packed,
        keep::only_requested_run_writes_to_keep_directory,
        keep::hung_run_keeps_files_and_prints_events,
        keep::interrupted_run_keeps_files,
        limits::endless_short_lines_violate_runs,
        signals::flood_of_sigalrm_leaves_the_digest_unchanged,
        maelstrom::maelstrom_test_writes_reproducible_scenario,
        needs::own_installation_is_used_and_repro_follows_it,
        needs::plain_doctor_lists_absent_servers_and_succeeds,
        operations::lost_update_is_found_and_the_fix_passes,
        operations::double_charge_is_found_and_the_fix_passes,
        operations::repeated_creation_is_found_in_a_list_and_by_its_result,
        operations::acknowledged_order_is_read_back_after_a_triggered_crash,
        operations::failure_shrinks_to_few_operations_with_simple_arguments,
        operations::open_settings_vary_and_failing_operations_are_listed,
        operations::client_declares_operations_in_its_source,
        operations::final_check_reads_the_history,
        operations::wrong_requests_and_pointers_never_pass,
        operations::events_say_why_a_request_did_not_reach_the_server,
        operations::generated_client_passes_and_finds_a_bad_compaction,
        scaffold::new_command_generates_runnable_scenario_for_program,
    ];
    #[expect(clippy::disallowed_methods, reason = "configures the tests, not a run")]
    let required = std::env::var_os("SQUALL_REQUIRE_TRACING").is_some_and(|value| value == "1");
    let skip = !required && is_tracing_forbidden();
    let traced = traced.into_iter().chain(container_trials()).chain(api_trials());
    let traced = traced.chain(outage_trials()).chain(released_trials());
    let trials = untraced_trials().chain(traced.map(|trial| trial.with_ignored_flag(skip)));
    let trials = trials.chain(server_trials(skip)).chain(go_trials(skip));
    let trials = trials.chain(script_trials(skip)).chain(slow_trials());
    libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit_code()
}
