//! Checks that a history keeps its verdict when it is encoded from JSON, exported as EDN and read
//! back.

use serde::Serialize;
use serde_json::{Value, json};
use squall_check::command::{CheckOptions, CheckVerdict, check_file};
use squall_check::format::write_edn_with_settings;
use squall_check::{
    Budget, CasRegister, Completion, Counter, GrowingSet, History, Kv, Lease, Lock, Log,
    MultiRegister, OperationSource, PriorityQueue, Queue, Register, Semaphore, Serve, Set,
    SplitMix64, Stack, TextKv, UniqueIds, Verdict, encode_json, linearizable, model_name,
    sequential,
};

fn export_and_check(
    model: &str,
    level: &str,
    history: &History<Value, Value>,
) -> (CheckVerdict, String) {
    let mut encoded = encode_json(model, history).expect("the model can be encoded");
    encoded.settings.level = Some(level.to_owned());
    let mut edn = Vec::new();
    write_edn_with_settings(&encoded.recording, &encoded.settings, &mut edn)
        .expect("cannot write EDN");
    let result = check_file(&edn[..], &CheckOptions::default());
    let edn = String::from_utf8(edn).expect("EDN is UTF-8");
    (result.unwrap_or_else(|error| panic!("{error}\n{edn}")).said, edn)
}

/// Generates a two-client history for a service that sometimes drops an update, loses a response or
/// rejects a request.
fn generate_flawed_history<M: Serve>(seed: u64) -> History<M::Operation, M::Answer> {
    let (mut rng, mut state, mut history) =
        (SplitMix64::new(seed), M::initial(), History::default());
    for step in 0..10_u64 {
        let mut next_random = || (rng.next_u64() >> 32) as u32;
        let client = step as u32 % 2 + 1;
        let mut source =
            OperationSource { word: &mut next_random, client, index: step / 2, keys: 2 };
        let kind = source.below(M::KINDS.len() as u32) as usize;
        let operation = M::generate(kind, &mut source);
        let before = state.clone();
        let result = M::serve(&mut state, &operation);
        history.complete(client, operation, result, 10 * step, 10 * step + 1);
        let completion = &mut history.operations[step as usize].completion;
        match source.below(8) {
            0 | 1 => state = before,
            2 if step > 0 => *completion = Completion::Unknown,
            3 if step > 0 => {
                (state, *completion) = (before, Completion::Failed { at: 10 * step + 1 })
            }
            _ => {}
        }
    }
    history
}

fn assert_round_trip<M: Serve>()
where
    M::Operation: Serialize,
    M::Answer: Serialize,
{
    let mut seen = Vec::new();
    for seed in 0..40 {
        let history = generate_flawed_history::<M>(seed);
        let json = serde_json::from_value(json!(history)).expect("a history of JSON values");
        for (level, verdict) in [
            ("linearizable", linearizable::<M>(&history, Budget::default())),
            ("sequential", sequential::<M>(&history, Budget::default())),
        ] {
            let expected = match verdict {
                Verdict::Ok(_) => CheckVerdict::Ok,
                Verdict::Violated(_) => CheckVerdict::Violated,
                Verdict::Undecided => CheckVerdict::Undecided,
            };
            let (actual, edn) = export_and_check(model_name::<M>(), level, &json);
            assert_eq!(actual, expected, "{}, seed {seed}:\n{edn}", model_name::<M>());
            seen.push(actual);
        }
    }
    assert!(
        seen.contains(&CheckVerdict::Ok) && seen.contains(&CheckVerdict::Violated),
        "{}",
        model_name::<M>()
    );
}

#[test]
fn export_preserves_verdict_for_builtin_models() {
    assert_round_trip::<Register>();
    assert_round_trip::<CasRegister>();
    assert_round_trip::<Kv>();
    assert_round_trip::<TextKv>();
    assert_round_trip::<MultiRegister>();
    assert_round_trip::<Counter>();
    assert_round_trip::<Set>();
    assert_round_trip::<GrowingSet>();
    assert_round_trip::<Queue>();
    assert_round_trip::<Stack>();
    assert_round_trip::<PriorityQueue>();
    assert_round_trip::<Lock>();
    assert_round_trip::<Semaphore<2>>();
    assert_round_trip::<Semaphore<3>>();
    assert_round_trip::<Lease>();
    assert_round_trip::<Log>();
    assert_round_trip::<UniqueIds>();
}

#[test]
fn export_unwraps_nested_operations() {
    let mut history = History::default();
    let write = json!({"kv": {"write": {"key": 0, "value": 7}}});
    history.complete(1, write, json!({"index": 3, "result": {"kv": "written"}}), 1, 2);
    let cas = json!({"kv": {"cas": {"key": 0, "expected": 7, "new": 8}}});
    history.complete(1, cas, json!({"index": 3, "result": {"kv": {"swapped": false}}}), 3, 4);
    let (actual, edn) = export_and_check("Clients", "linearizable", &history);
    assert_eq!(actual, CheckVerdict::Violated, "the compare-and-set should have succeeded:\n{edn}");
    assert!(edn.contains(":type :fail, :f :cas, :key \"0\", :value [7 8]"), "{edn}");
}

#[test]
fn unknown_operations_and_fields_are_not_encoded() {
    for operation in [json!({"publish": 1}), json!({"write": {"key": 0, "value": 7, "ttl": 5}})] {
        let mut history = History::default();
        history.complete(1, operation, json!("written"), 1, 2);
        assert!(encode_json("Own", &history).is_none());
    }
}
