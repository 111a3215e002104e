//! Latencies between zones, based on measured round-trip times.
//!
//! A one-way latency is uniformly distributed within 10% of half the cited mean round-trip time.
//!
//! All figures are mean ping times between Amazon EC2 instances.
//!
//! * Within one availability zone of us-east, and from that zone to two others: ten pings each,
//!   April 2014, <https://gist.github.com/josephmisiti/10312241>. The time between the two other
//!   zones was not measured, and is assumed to equal the larger of the two cross-zone times.
//! * Between the regions Virginia, Ireland and Tokyo:
//!   <https://acomputerscientistlearnsaws.blogspot.com/2017/04/aws-regions.html>.

use super::links::LinkSet;
use super::profile::Partial;
use crate::scenario::roster::Roster;
use crate::scenario::tables::{self, Latency, ZoneLatencies};
use crate::units::{Span, SpanRange};

/// Round-trip times in microseconds, within a zone and for the zone pairs (1, 2), (1, 3) and (2,
/// 3).
struct RoundTrips {
    within: u64,
    between: [u64; 3],
}

fn round_trips(preset: ZoneLatencies) -> RoundTrips {
    match preset {
        ZoneLatencies::OneDatacentre => RoundTrips { within: 446, between: [446; 3] },
        ZoneLatencies::ThreeZones => RoundTrips { within: 446, between: [1_328, 2_112, 2_112] },
        ZoneLatencies::ThreeContinents => {
            RoundTrips { within: 446, between: [80_550, 145_300, 212_400] }
        }
    }
}

/// Returns the latency overrides for the links within and between zones.
pub(super) fn entries(table: &tables::Network, roster: &Roster) -> Vec<(LinkSet, Partial)> {
    let Some(preset) = table.zones else { return Vec::new() };
    let trips = round_trips(preset);
    let count = roster.everybody().count();
    let all: Vec<usize> = (0..count).collect();
    let mut entries = vec![(LinkSet::new(count, &all, &all, false), one_way(trips.within))];
    let places = |zone: usize| -> Vec<usize> {
        roster.in_zone(zone).into_iter().map(|id| roster.place(id)).collect()
    };
    let [first, second, third] = in_order(preset, roster);
    let pairs = [(first, second), (first, third), (second, third)].into_iter().zip(trips.between);
    if preset != ZoneLatencies::OneDatacentre {
        entries.extend(pairs.map(|((one, other), trip)| {
            let set = LinkSet::new(count, &places(one), &places(other), true);
            (set, one_way(trip))
        }));
    }
    entries
}

/// The zone names that are recognised as Virginia, Ireland and Tokyo, respectively.
const REGIONS: [[&str; 2]; 3] = [["us", "virginia"], ["eu", "ireland"], ["asia", "tokyo"]];

/// Returns the zone indices in the order of the preset's figures. A zone named after a region is
/// assigned to that region, and the other zones fill the remaining regions in listed order.
fn in_order(preset: ZoneLatencies, roster: &Roster) -> [usize; 3] {
    if preset != ZoneLatencies::ThreeContinents {
        return [0, 1, 2];
    }
    let find =
        |names: &[&str; 2]| roster.zones().iter().position(|zone| names.contains(&zone.as_str()));
    let known = REGIONS.each_ref().map(find);
    let mut others = (0..known.len()).filter(|zone| !known.contains(&Some(*zone)));
    known.map(|zone| zone.or_else(|| others.next()).expect("as many zones as regions"))
}

fn one_way(round_trip: u64) -> Partial {
    let half = Span::micros(round_trip) / 2;
    Partial::latency(&Latency::Uniform(SpanRange::new(half * 9 / 10, half * 11 / 10)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::tables::{Cluster, Nodes, Zones};

    #[test]
    fn zones_that_are_called_after_regions_have_their_latencies() {
        let order = |preset, names: [&str; 3]| {
            let zones = Zones::Dealt(names.map(str::to_string).to_vec());
            let cluster = Cluster { zones, ..Cluster::new(Nodes::Count(3), 0) };
            in_order(preset, &Roster::new(&cluster, &[]))
        };
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["eu", "us", "asia"]), [1, 0, 2]);
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["tokyo", "eu", "us"]), [2, 1, 0]);
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["eu", "us", "moon"]), [1, 0, 2]);
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["moon", "mars", "us"]), [2, 0, 1]);
        assert_eq!(order(ZoneLatencies::ThreeContinents, ["a", "b", "c"]), [0, 1, 2]);
        assert_eq!(order(ZoneLatencies::ThreeZones, ["eu", "us", "asia"]), [0, 1, 2]);
    }
}
