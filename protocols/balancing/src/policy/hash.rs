//! Hash-based backend selection: by client address (Nginx's `ip_hash`), or by key on a consistent
//! hash ring (Nginx's `hash ... consistent`).
//!
//! The choice depends only on the key and on which backends are usable.

/// Number of points on the hash ring per unit of weight.
const POINTS_PER_WEIGHT: u32 = 160;
/// The number of times `ip_hash` rehashes before it gives up.
const MAX_REHASHES: u32 = 20;

/// Returns the backend for an address, or `None` if 20 rehashes find no usable backend.
///
/// Nginx hashes the first three octets of an address (`ngx_http_upstream_ip_hash_module.c`).
pub(crate) fn choose_by_ip_hash(
    octets: [u8; 3],
    weights: &[u32],
    usable: impl Fn(usize) -> bool,
) -> Option<usize> {
    let total: u32 = weights.iter().sum();
    let mut hash: u32 = 89;
    for _ in 0..=MAX_REHASHES {
        for octet in octets {
            hash = (hash * 113 + u32::from(octet)) % 6271;
        }
        let mut offset = hash % total.max(1);
        let found = weights.iter().position(|weight| match offset.checked_sub(*weight) {
            Some(rest) => {
                offset = rest;
                false
            }
            None => true,
        });
        if let Some(index) = found.filter(|index| usable(*index)) {
            return Some(index);
        }
    }
    None
}

/// Returns the first three octets of a client's address. Each client has its own /24 network.
pub(crate) fn client_octets(client: u32) -> [u8; 3] {
    [10, (client >> 8) as u8, client as u8]
}

/// A consistent hash ring: sorted pairs of hash and backend index.
#[derive(Clone, Debug)]
pub(crate) struct Ring(Vec<(u32, usize)>);

impl Ring {
    /// Builds the ring for backends with the given names and weights.
    pub(crate) fn new(names: &[String], weights: &[u32]) -> Ring {
        let mut points = Vec::new();
        for (index, (name, weight)) in names.iter().zip(weights).enumerate() {
            // Nginx hashes the host, a zero byte and the port, followed by the previous point's
            // hash.
            let mut base = name.clone().into_bytes();
            base.push(0);
            let mut previous = 0u32;
            for _ in 0..POINTS_PER_WEIGHT * weight {
                let bytes = [base.as_slice(), &previous.to_le_bytes()].concat();
                previous = crc32(&bytes);
                points.push((previous, index));
            }
        }
        points.sort();
        points.dedup_by_key(|(point, _)| *point);
        Ring(points)
    }

    /// Returns the first usable backend at or after the key's position on the ring.
    pub(crate) fn find_backend(&self, key: u32, usable: impl Fn(usize) -> bool) -> Option<usize> {
        let hash = crc32(key.to_string().as_bytes());
        let first = self.0.partition_point(|(point, _)| *point < hash);
        let (before, after) = self.0.split_at(first);
        after.iter().chain(before).map(|(_, index)| *index).find(|index| usable(*index))
    }
}

/// Computes the CRC-32 checksum (IEEE 802.3).
fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for byte in bytes {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ 0xEDB8_8320 } else { crc >> 1 };
        }
    }
    !crc
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crc32_matches_standard_check_value() {
        assert_eq!(crc32(b"123456789"), 0xCBF4_3926);
    }

    #[test]
    fn ip_hash_skips_unusable_backend() {
        let weights = [1, 1, 1];
        for client in 0..500 {
            let first = choose_by_ip_hash(client_octets(client), &weights, |_| true)
                .expect("all are usable");
            let again = choose_by_ip_hash(client_octets(client), &weights, |index| index != first);
            assert!(again.is_some_and(|again| again != first), "client {client}");
        }
    }

    #[test]
    fn removing_backend_remaps_only_its_keys() {
        let names: Vec<String> = (1..=8).map(|number| format!("backend{number}")).collect();
        let ring = Ring::new(&names, &[1; 8]);
        let mut moved = 0;
        for key in 0..4_000 {
            let before = ring.find_backend(key, |_| true).expect("all are usable");
            let after = ring.find_backend(key, |index| index != 3).expect("seven are usable");
            assert!(before == 3 || before == after, "key {key}");
            moved += u32::from(before == 3);
        }
        assert!((250..=750).contains(&moved), "{moved} of 4,000 keys; an eighth would be 500");
    }
}
