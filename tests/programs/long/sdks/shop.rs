//! A shop that emits every kind of Rust SDK record. It charges a customer `$CHARGES` times.

use antithesis_sdk::prelude::*;
use serde_json::json;
use std::thread::sleep;
use std::time::Duration;

fn main() {
    let charges: i32 = std::env::var("CHARGES").unwrap().parse().unwrap();
    let details = json!({ "charges": charges });
    antithesis_init();
    lifecycle::setup_complete(&json!({}));
    sleep(Duration::from_secs(1));
    lifecycle::send_event("order", &details);
    assert_sometimes!(charges > 0, "charged a customer");
    assert_always_less_than!(charges, 10, "charges are bounded");
    assert_always!(charges < 2, "charged at most once", &details);
    if charges < 0 {
        assert_unreachable!("negative charges");
    }
    sleep(Duration::from_secs(3600));
}
