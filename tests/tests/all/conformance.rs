//! Holds each model to the results that `.ci/long conformance` recorded for its real system.

#[path = "../../examples/conformance/harness/mod.rs"]
mod harness;

use harness::comparison::{Aspect, KnownDifference, Problem, Record, compare};
use harness::{Fault, Observation, Runner, Side, System};
use squall::prelude::Span;
use squall_cli::{Console, run_command};
use squall_tests::workspace::{files, root};
use std::ffi::OsString;
use std::time::Duration;

/// Runs squall in this process, with additional `--set` options.
struct InProcess(&'static [&'static str]);

impl Runner for InProcess {
    fn squall(&self, arguments: &[String]) -> Result<(), String> {
        let mut argv = vec![OsString::from("squall")];
        argv.extend(arguments.iter().map(OsString::from));
        argv.extend(self.0.iter().map(|setting| format!("--set={setting}").into()));
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut console = Console {
            input: &mut std::io::empty(),
            out: &mut out,
            err: &mut err,
            out_is_terminal: false,
            err_is_terminal: false,
            no_color: true,
            program: "squall".to_string(),
            clock: &|| Duration::ZERO,
            interrupted: &|| false,
            entropy: &|| 0,
            environment: &|_| None,
            paint: Default::default(),
        };
        match run_command(&squall_scenarios::catalogue(), argv, &mut console).code() {
            0 => Ok(()),
            _ => Err(String::from_utf8_lossy(&[out, err].concat()).into_owned()),
        }
    }
}

fn load(name: &str) -> (System, Record) {
    let system = System::load(&root(), name).unwrap();
    let record = system.read_record().unwrap();
    (system, record)
}

fn observe_model(system: &System, fault: Fault, settings: &'static [&'static str]) -> Observation {
    let runs = system.observe(Side::Model, fault, &InProcess(settings));
    Observation::median(&runs.unwrap_or_else(|error| panic!("{error}")))
}

fn assert_conforms(name: &str) {
    let (system, record) = load(name);
    let page = system.read_page().unwrap();
    let mut report = String::new();
    for &fault in system.faults() {
        let model = observe_model(&system, fault, &[]);
        for problem in compare(&system, fault, model, &record, &page) {
            report += &format!("{} {fault}: {problem}\n  model  {model}\n", system.name);
            if let Some(real) = record.get(&fault) {
                report += &format!("  real   {}\n", Observation::median(&real.runs));
            }
        }
    }
    assert!(report.is_empty(), "\n{report}");
}

macro_rules! systems {
    ($($test:ident: $name:literal,)*) => {
        const SYSTEMS: &[&str] = &[$($name),*];

        $(#[test]
        fn $test() {
            assert_conforms($name);
        })*
    };
}

systems! {
    cassandra_model_conforms: "cassandra",
    consul_model_conforms: "consul",
    consul_stale_model_conforms: "consul-stale",
    etcd_model_conforms: "etcd",
    etcd_serializable_model_conforms: "etcd-serializable",
    eureka_model_conforms: "eureka",
    haproxy_model_conforms: "haproxy",
    kafka_model_conforms: "kafka",
    nginx_model_conforms: "nginx",
    redis_model_conforms: "redis",
    redis_append_only_model_conforms: "redis-append-only",
    redis_cluster_model_conforms: "redis-cluster",
}

#[test]
fn every_system_has_a_test() {
    let files = files();
    let mut names: Vec<&str> = files
        .iter()
        .filter_map(|path| path.strip_prefix("tests/conformance/")?.strip_suffix("/system.json"))
        .collect();
    names.sort_unstable();
    assert_eq!(names, SYSTEMS);
}

/// Returns the problems of a model whose settings differ from those of the real system.
fn problems_with(name: &str, fault: Fault, settings: &'static [&'static str]) -> Vec<Problem> {
    let (mut system, record) = load(name);
    system.settings.differences.clear();
    compare(&system, fault, observe_model(&system, fault, settings), &record, "")
}

#[test]
fn model_that_does_not_fail_over_differs_in_service() {
    let problems = problems_with("redis", Fault::LeaderDies, &["config.down_after=60s"]);
    assert!(problems.contains(&Problem::Differs(Aspect::Served)), "{problems:?}");
}

#[test]
fn model_that_is_too_durable_differs_in_loss() {
    let settings = &["config.append_only=true", "config.append_fsync=always"];
    assert_eq!(
        problems_with("redis", Fault::PowerLoss, settings),
        [Problem::Differs(Aspect::Lost)]
    );
}

#[test]
fn model_that_fails_over_too_fast_differs_in_recovery() {
    let problems = problems_with("redis", Fault::LeaderHangs, &["config.down_after=300ms"]);
    assert!(problems.contains(&Problem::Differs(Aspect::Recovery)), "{problems:?}");
}

#[test]
fn recovery_may_differ_by_a_factor_of_two() {
    let (system, mut record) = load("nginx");
    let fault = Fault::BackendHangs;
    let recorded = record[&fault].runs[0];
    let taking =
        |millis: Option<u64>| Observation { recovery: millis.map(Span::millis), ..recorded };
    for (model, real, agrees) in [
        (Some(4000), Some(2000), true),
        (Some(4001), Some(2000), false),
        (Some(1000), Some(2000), true),
        (Some(999), Some(2000), false),
        (Some(1), Some(1000), true),
        (None, Some(2000), false),
        (Some(2000), None, false),
    ] {
        record.get_mut(&fault).unwrap().runs = vec![taking(real)];
        let problems = compare(&system, fault, taking(model), &record, "");
        assert_eq!(problems.is_empty(), agrees, "{model:?} against {real:?}");
    }
}

#[test]
fn known_difference_must_exist_and_be_stated() {
    let (mut system, record) = load("nginx");
    let fault = Fault::BackendHangs;
    let stated = "The model forgets.".to_string();
    system.settings.differences =
        vec![KnownDifference { fault, observation: Aspect::Lost, stated }];
    let same = Observation::median(&record[&fault].runs);
    let lossy = Observation { lost: true, ..same };
    let page = "Differences. The model\nforgets.";
    assert_eq!(compare(&system, fault, lossy, &record, page), []);
    assert_eq!(compare(&system, fault, lossy, &record, ""), [Problem::NotStated(Aspect::Lost)]);
    let problems = compare(&system, fault, same, &record, page);
    assert_eq!(problems, [Problem::NoLongerDiffers(Aspect::Lost)]);
}

#[test]
fn missing_or_stale_record_fails() {
    let (system, mut record) = load("nginx");
    let fault = Fault::BackendHangs;
    let model = Observation::median(&record[&fault].runs);
    record.get_mut(&fault).unwrap().conditions += "; workload.timeout=9s";
    assert_eq!(compare(&system, fault, model, &record, ""), [Problem::StaleRecord]);
    record.remove(&fault);
    assert_eq!(compare(&system, fault, model, &record, ""), [Problem::NotRecorded]);
}
