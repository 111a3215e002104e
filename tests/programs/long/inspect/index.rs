//! A service that aborts when its fourth lookup is out of range.

use std::time::Duration;

fn look_up(slots: &[u32], slot: usize) -> u32 {
    slots[slot]
}

fn main() {
    for slot in 0.. {
        std::thread::sleep(Duration::from_secs(1));
        println!("{}", look_up(&[1, 2, 3], slot));
    }
}
