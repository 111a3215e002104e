//! Tests that `--initial` precedes every operation, also at levels that ignore real time.

use squall_check::SplitMix64;
use squall_check::command::{CheckOptions, CheckResult, CheckVerdict, LEVELS, check_file};
use squall_check::format::Datum;

/// A read with its result, or a write, on key 0 or 1. Register values are one-element lists.
#[derive(Clone)]
enum Step {
    Read(usize, Vec<u32>),
    Write(usize, u32),
}

/// The process and the steps of each transaction.
type Script = Vec<(u32, Vec<Step>)>;

/// The initial value of both keys.
const INITIAL: u32 = 9;

fn generate(random: &mut SplitMix64, lists: bool) -> Script {
    let mut versions = [vec![vec![], vec![INITIAL]], vec![vec![], vec![INITIAL]]];
    let mut step = |random: &mut SplitMix64| {
        let key = random.below(2) as usize;
        let count = versions[key].len();
        if random.below(2) == 0 {
            let age = [0, 0, 0, 1, 1, 2][random.below(6) as usize];
            return Step::Read(key, versions[key][(count - 1).saturating_sub(age)].clone());
        }
        let value = if !lists && random.below(8) == 0 { INITIAL } else { 10 + count as u32 };
        let kept = if lists { versions[key][count - 1].clone() } else { Vec::new() };
        versions[key].push([kept, vec![value]].concat());
        Step::Write(key, value)
    };
    let mut transaction = |random: &mut SplitMix64| {
        (random.below(2), (0..=random.below(2)).map(|_| step(random)).collect())
    };
    (0..2 + random.below(3)).map(|_| transaction(random)).collect()
}

fn to_edn(script: &Script, lists: bool) -> String {
    let format_step = |step: &Step| match step {
        Step::Read(key, values) if lists => format!("[:r {key} {values:?}]"),
        Step::Read(key, values) => {
            format!("[:r {key} {}]", values.first().map_or("nil".to_owned(), u32::to_string))
        }
        Step::Write(key, value) => {
            format!("[:{} {key} {value}]", if lists { "append" } else { "w" })
        }
    };
    let mut text = String::new();
    for (process, steps) in script {
        let steps: String = steps.iter().map(format_step).collect();
        for kind in ["invoke", "ok"] {
            text += &format!("{{:process {process}, :type :{kind}, :f :txn, :value [{steps}]}}\n");
        }
    }
    text
}

/// Returns true if some serial order that starts from `state` explains the reads. If `sessions` is
/// true, the order must preserve each process's own order.
fn has_serial_order(script: &Script, state: &[Vec<u32>; 2], lists: bool, sessions: bool) -> bool {
    let can_run_first = |index: usize| {
        let (mut state, mut rest) = (state.clone(), script.clone());
        let (process, steps) = rest.remove(index);
        if sessions && script[..index].iter().any(|earlier| earlier.0 == process) {
            return false;
        }
        for step in steps {
            match step {
                Step::Read(key, values) if state[key] != values => return false,
                Step::Read(..) => {}
                Step::Write(key, value) if lists => state[key].push(value),
                Step::Write(key, value) => state[key] = vec![value],
            }
        }
        has_serial_order(&rest, &state, lists, sessions)
    };
    script.is_empty() || (0..script.len()).any(can_run_first)
}

fn check(text: &str, initial: &str, level: &str, versions: Option<&str>) -> CheckResult {
    let parse = |text| Datum::parse(text).expect("valid EDN");
    let (initial, level, versions) =
        (Some(parse(initial)), Some(level.into()), versions.map(parse));
    let options = CheckOptions { initial, level, versions, verify: true, ..Default::default() };
    check_file(text.as_bytes(), &options).expect("the history is readable")
}

#[test]
fn serializability_from_an_initial_state_matches_brute_force() {
    let mut violated = 0;
    let count = crate::history_count(400);
    for seed in 0..count {
        let (lists, sessions) = (seed % 2 == 0, seed % 4 < 2);
        let script = generate(&mut SplitMix64::new(seed), lists);
        let text = to_edn(&script, lists);
        let initial = if lists { "{0 [9], 1 [9]}" } else { "{0 9, 1 9}" };
        let level = if sessions { "strong-session-serializable" } else { "serializable" };
        let holds = has_serial_order(&script, &[vec![INITIAL], vec![INITIAL]], lists, sessions);
        let result = check(&text, initial, level, None);
        let want = if holds { CheckVerdict::Ok } else { CheckVerdict::Violated };
        assert_eq!(result.said, want, "{text}{}", result.text);
        assert!(!holds || result.text.contains("proof: accepted"), "{text}{}", result.text);
        violated += u64::from(!holds);
    }
    assert!((count / 5..count * 4 / 5).contains(&violated), "{violated} of {count} are violated");
}

#[test]
fn no_level_above_read_uncommitted_allows_a_read_from_before_the_initial_state() {
    for (lists, initial) in [(false, "{0 9}"), (true, "{0 [9]}"), (true, "{0 9}")] {
        let text = to_edn(&vec![(0, vec![Step::Read(0, vec![])])], lists);
        for level in &LEVELS[1..] {
            assert_eq!(check(&text, initial, level, None).said, CheckVerdict::Violated, "{level}");
        }
    }
}

#[test]
fn session_levels_forbid_reading_the_initial_value_after_an_own_write() {
    let script = vec![(0, vec![Step::Write(0, 2)]), (0, vec![Step::Read(0, vec![INITIAL])])];
    for versions in [None, Some("{0 [9 2]}"), Some("{0 [2]}")] {
        for (level, verdict) in [
            ("serializable", CheckVerdict::Ok),
            ("strong-session-read-atomic", CheckVerdict::Violated),
            ("causal", CheckVerdict::Violated),
            ("strong-session-snapshot-isolation", CheckVerdict::Violated),
        ] {
            let result = check(&to_edn(&script, false), "{0 9}", level, versions);
            assert_eq!(result.said, verdict, "{level}, {versions:?}: {}", result.text);
        }
    }
}

#[test]
fn empty_text_is_not_the_initial_value_of_a_register() {
    let text =
        "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read, :value \"\"}";
    for level in ["linearizable", "sequential", "causal"] {
        assert_eq!(check(text, "1", level, None).said, CheckVerdict::Violated, "{level}");
    }
}
