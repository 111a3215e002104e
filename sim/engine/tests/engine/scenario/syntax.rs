//! Tests of TOML syntax errors and of how error columns are counted.

use super::{MINIMAL, accepted, assert_file_validation, assert_validation, load_scenario};
use proptest::prelude::*;
use squall_engine::scenario::Document;

#[test]
fn toml_syntax_errors_report_location() {
    assert_validation(
        "[network\nloss = \"1%\"",
        "s.toml:7:9: invalid TOML: unclosed table, expected `]`",
    );
    assert_validation(
        "[network]\nloss = \"1%\"\nloss = \"2%\"",
        "s.toml:9:1: duplicate key `loss`",
    );
    assert_validation("[network]\n[network]", "s.toml:8:2: duplicate key `network`");
    assert_validation(
        "[network]\nloss = 1%",
        "s.toml:8:8: invalid TOML: the value is missing or needs quotes",
    );
    assert_validation(
        "[network]\nloss =",
        "s.toml:8:7: invalid TOML: the value is missing or needs quotes",
    );
    assert_validation(
        "[network]\nloss = \"1%",
        r#"s.toml:8:11: invalid TOML: invalid basic string, expected `"`"#,
    );
    assert_validation("\u{feff}x", "s.toml:7:3: invalid TOML: key with no value, expected `=`");
}

#[test]
fn leading_byte_order_mark_is_ignored() {
    let marked = format!("\u{feff}{MINIMAL}");
    assert_file_validation(&marked, "fine");
    assert_file_validation(
        &format!("\u{feff}formt = 1\n{MINIMAL}"),
        "s.toml:1:1: unknown key `formt` at the top level; did you mean `format`?",
    );
}

#[test]
fn error_columns_count_characters_not_bytes() {
    assert_file_validation(
        "scenario = { about = \"naïve — ☂\", protocl = \"raft\", protocol = \"raft\" }",
        "s.toml:1:35: unknown key `protocl` in [scenario]; did you mean `protocol`?",
    );
    assert_validation(
        "[config]\nsnapshot = { \"ü\" = 1 } # ü",
        "s.toml:8:14: unknown key `ü` in [config.snapshot]; expected `every`",
    );
    assert_validation(
        "[network]\r\nlos = \"1%\"\r\n",
        "s.toml:8:1: unknown key `los` in [network]; did you mean `loss`?",
    );
    assert_validation(
        "[network]\n\t\tlos = \"1%\"",
        "s.toml:8:3: unknown key `los` in [network]; did you mean `loss`?",
    );
}

#[test]
fn unknown_protocol_error_reports_location() {
    let text = MINIMAL.replace("raft", "rift");
    let document = Document::parse("s.toml", &text).expect("it is TOML");
    let message = document.unknown_protocol(&["raft", "relay"]).to_string();
    assert_eq!(message, "s.toml:3:12: unknown protocol `rift`; did you mean `raft`?");
}

#[test]
fn deep_nesting_is_rejected() {
    let text = format!("{MINIMAL}[config]\nx = {}", "[".repeat(100_000));
    assert!(Document::parse("s.toml", &text).is_err());
    let text = format!("{MINIMAL}[config]\nx = {}", "{a=".repeat(100_000));
    assert!(Document::parse("s.toml", &text).is_err());
    let text = format!("{MINIMAL}[config{}]\n", ".a".repeat(100_000));
    let _ = Document::parse("s.toml", &text).and_then(|document| document.clone().scenario());
}

proptest! {
    #![proptest_config(super::proptest_config())]

    #[test]
    fn corrupted_file_parses_or_gives_one_line_error(
        at in 0.0..1.0_f64,
        length in 0..12_usize,
        patch in "[a-z0-9.=\"\\[\\]{}\n -]{0,6}",
        seed: u64,
    ) {
        let mut text = format!("{MINIMAL}{}", accepted::ALL_TABLES);
        let start = (text.len() as f64 * at) as usize;
        let end = (start + length).min(text.len());
        text.replace_range(start..end, &patch);
        let result = Document::parse("s.toml", &text).and_then(|mut document| {
            document.vary(seed)?;
            load_scenario(&document)
        });
        if let Err(error) = result {
            let position = error.position.expect("the error has a source location");
            prop_assert!(position.line as usize <= text.lines().count() + 1, "{}", error);
            prop_assert!(!error.to_string().contains('\n'));
        }
    }
}
