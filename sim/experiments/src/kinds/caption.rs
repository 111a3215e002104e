//! Says in a few words what the run of a plan tries.

use crate::data::{Disruption, Experiment, Request, Schedule};
use squall_config::programs::Config;
use squall_engine::plan::Plan;

impl Disruption {
    fn name(self) -> &'static str {
        match self {
            Disruption::Kill | Disruption::KillBefore => "a killed service",
            Disruption::Reset | Disruption::ResetBefore => "a broken connection",
            Disruption::Refuse => "a call that gets 503",
            Disruption::Delay => "a late response",
            Disruption::HangUp => "a client that hangs up",
            Disruption::Pause | Disruption::PauseAndSend => "a paused service",
        }
    }
}

fn name_requests(config: &Config, requests: &[Request]) -> String {
    let name = |request: &Request| {
        let line =
            config.operations.get(&request.operation).map_or("", |operation| operation.line());
        let route = line.split('?').next().unwrap_or_default();
        if route.is_empty() { request.operation.clone() } else { route.to_string() }
    };
    match &Vec::from_iter(requests.iter().map(name))[..] {
        [first, second] if first == second => format!("{first} twice"),
        names => names.join(" and "),
    }
}

/// Returns a caption such as `POST /orders with a killed service`.
pub fn write_caption(plan: &Plan) -> String {
    let Some((experiment, config)) = Experiment::of_plan(plan).zip(Config::of_plan(plan)) else {
        return format!("random faults, seed {}", plan.seed);
    };
    let requests = name_requests(&config, &experiment.requests);
    match &experiment.schedule {
        Schedule::Simultaneous | Schedule::Hold(_) | Schedule::Stall(_) => {
            format!("{requests} at once")
        }
        Schedule::Fault(fault) => format!("{requests} with {}", fault.disruption.name()),
        Schedule::Outage(outage) => outage.describe().trim_end_matches('.').replace('`', ""),
        Schedule::Screen(screen) => format!("{} pairs of concurrent requests", screen.pairs.len()),
        Schedule::Burst(_) => "many requests at once".to_string(),
        Schedule::Idle(_) => "requests after idle hours".to_string(),
        Schedule::Rejection => format!("{requests} with invalid input"),
        Schedule::Profile(_) | Schedule::Dependencies(_) => "traffic without faults".to_string(),
        Schedule::Reference(_)
        | Schedule::Survey
        | Schedule::Background
        | Schedule::Warming
        | Schedule::Crash
        | Schedule::Locks => format!("{requests} alone"),
    }
}
