//! Latencies between zones, based on measured round-trip times.
//!
//! The mean one-way latency is half of the mean round-trip time cited below. Each latency is
//! sampled uniformly within 10% of that mean.
//!
//! All figures are mean ping times between Amazon EC2 instances.
//!
//! * Within one availability zone of us-east, and from that zone to two others: ten pings each,
//!   April 2014, <https://gist.github.com/josephmisiti/10312241>. The time between the two other
//!   zones was not measured, and is assumed to equal the larger of the two cross-zone times.
//! * Between the regions Virginia, Ireland and Tokyo:
//!   <https://acomputerscientistlearnsaws.blogspot.com/2017/04/aws-regions.html>.

use super::links::LinkSet;
use super::profile::LinkOverrides;
use crate::base::units::{Span, SpanRange};
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::{self, Latency, ZoneLatencies};

/// Round-trip times in microseconds, within a zone and for the zone pairs (1, 2), (1, 3) and (2,
/// 3).
struct RoundTripTimes {
    within: u64,
    between: [u64; 3],
}

fn preset_round_trip_times(preset: ZoneLatencies) -> RoundTripTimes {
    match preset {
        ZoneLatencies::OneDatacentre => RoundTripTimes { within: 446, between: [446; 3] },
        ZoneLatencies::ThreeZones => RoundTripTimes { within: 446, between: [1_328, 2_112, 2_112] },
        ZoneLatencies::ThreeContinents => {
            RoundTripTimes { within: 446, between: [80_550, 145_300, 212_400] }
        }
    }
}

/// Returns the latency overrides for the links within and between zones.
pub(super) fn latency_overrides(
    table: &tables::Network,
    roster: &Roster,
) -> Vec<(LinkSet, LinkOverrides)> {
    let Some(preset) = table.zones else { return Vec::new() };
    let trips = preset_round_trip_times(preset);
    let count = roster.participants().count();
    let all: Vec<usize> = (0..count).collect();
    let mut entries = vec![(LinkSet::new(count, &all, &all, false), one_way_latency(trips.within))];
    let indices = |zone: usize| -> Vec<usize> {
        roster.zone_members(zone).into_iter().map(|id| roster.participant_index(id)).collect()
    };
    let [first, second, third] = assign_zones_to_regions(preset, roster);
    let pairs = [(first, second), (first, third), (second, third)].into_iter().zip(trips.between);
    if preset != ZoneLatencies::OneDatacentre {
        entries.extend(pairs.map(|((one, other), trip)| {
            let set = LinkSet::new(count, &indices(one), &indices(other), true);
            (set, one_way_latency(trip))
        }));
    }
    entries
}

/// The zone names that are recognised as Virginia, Ireland and Tokyo, respectively.
const REGIONS: [[&str; 2]; 3] = [["us", "virginia"], ["eu", "ireland"], ["asia", "tokyo"]];

/// Returns the zone indices in the order of the preset's figures. A zone named after a region is
/// assigned to that region, and the other zones fill the remaining regions in listed order.
fn assign_zones_to_regions(preset: ZoneLatencies, roster: &Roster) -> [usize; 3] {
    if preset != ZoneLatencies::ThreeContinents {
        return [0, 1, 2];
    }
    let find =
        |names: &[&str; 2]| roster.zones().iter().position(|zone| names.contains(&zone.as_str()));
    let named_zones = REGIONS.each_ref().map(find);
    let mut others = (0..named_zones.len()).filter(|zone| !named_zones.contains(&Some(*zone)));
    named_zones.map(|zone| zone.or_else(|| others.next()).expect("as many zones as regions"))
}

fn one_way_latency(round_trip: u64) -> LinkOverrides {
    let half = Span::micros(round_trip) / 2;
    LinkOverrides::link_latency(&Latency::Uniform(SpanRange::new(half * 9 / 10, half * 11 / 10)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::scenario::tables::{Cluster, Nodes, Zones};

    #[test]
    fn zones_named_after_regions_map_to_those_regions() {
        let order = |preset, names: [&str; 3]| {
            let zones = Zones::Dealt(names.map(str::to_string).to_vec());
            let cluster = Cluster { zones, ..Cluster::new(Nodes::Count(3), 0) };
            assign_zones_to_regions(preset, &Roster::new(&cluster, &[]))
        };
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["eu", "us", "asia"]), [1, 0, 2]);
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["tokyo", "eu", "us"]), [2, 1, 0]);
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["eu", "us", "moon"]), [1, 0, 2]);
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["moon", "mars", "us"]), [2, 0, 1]);
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["a", "b", "c"]), [0, 1, 2]);
        assert_eq!(order(ZoneLatencies::ThreeZones, ["eu", "us", "asia"]), [0, 1, 2]);
    }
}
