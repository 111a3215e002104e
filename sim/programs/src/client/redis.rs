//! A Redis client (RESP2).

use super::{Answer, BuiltInClient, Operation, Outcome};
use crate::wire::ParseError;
use crate::wire::resp::{encode_command, parse_reply};
use serde_json::Value;
use squall::models::{SetAnswer, SetOp};
use squall::prelude::{KvAnswer, KvOp};

/// Compare-and-set in Lua, which the server runs atomically.
const CAS_SCRIPT: &str = "if redis.call('get',KEYS[1])==ARGV[1] then \
                          redis.call('set',KEYS[1],ARGV[2]) return 1 else return 0 end";

const EXPECTED: &str = "the reply that Redis gives to this command";

/// The error codes of a server that cannot serve the command now, although another server may.
const UNAVAILABLE: [&str; 6] =
    ["CLUSTERDOWN", "LOADING", "MASTERDOWN", "NOREPLICAS", "READONLY", "TRYAGAIN"];
/// The other error codes with which Redis rejects a command before it has any effect.
const REFUSALS: [&str; 9] =
    ["ASK", "BUSY", "CROSSSLOT", "MISCONF", "MOVED", "NOAUTH", "NOPERM", "OOM", "WRONGTYPE"];

pub(super) struct Redis;

impl BuiltInClient for Redis {
    fn port(&self) -> u16 {
        6379
    }

    fn operations(&self) -> &'static [&'static str] {
        &["read", "write", "cas", "add", "remove", "contains"]
    }

    fn encode(&self, operation: &Operation) -> Option<Vec<u8>> {
        let arguments: Vec<String> = match *operation {
            Operation::Key(KvOp::Read { key }) => vec!["GET".into(), key.to_string()],
            Operation::Key(KvOp::Write { key, value }) => {
                vec!["SET".into(), key.to_string(), value.to_string()]
            }
            Operation::Key(KvOp::Cas { key, expected, new }) => {
                let [expected, new] = [expected, new].map(|number| number.to_string());
                vec!["EVAL".into(), CAS_SCRIPT.into(), "1".into(), key.to_string(), expected, new]
            }
            Operation::Set(SetOp::Add(element)) => {
                vec!["SADD".into(), "set".into(), element.to_string()]
            }
            Operation::Set(SetOp::Remove(element)) => {
                vec!["SREM".into(), "set".into(), element.to_string()]
            }
            Operation::Set(SetOp::Contains(element)) => {
                vec!["SISMEMBER".into(), "set".into(), element.to_string()]
            }
            Operation::Lock(_) => return None,
        };
        Some(encode_command(&arguments))
    }

    fn is_foreign(&self, response: &[u8]) -> bool {
        !matches!(response.first(), Some(b'+' | b':' | b'$' | b'*'))
    }

    fn decode(&self, received: &[u8], operation: &Operation) -> Option<(usize, Outcome)> {
        let mut rest = received;
        let outcome = match parse_reply(&mut rest) {
            Ok(Ok(value)) => interpret(operation, received[0], &value),
            Ok(Err(error)) => classify_error(&error),
            Err(ParseError::Incomplete) => return None,
            Err(ParseError::Malformed(_)) => Outcome::Malformed(EXPECTED),
        };
        Some((received.len() - rest.len(), outcome))
    }
}

/// Interprets a reply that is not an error. `kind` is its first byte, which gives its RESP type.
fn interpret(operation: &Operation, kind: u8, value: &Value) -> Outcome {
    Outcome::Done(match (operation, kind) {
        (Operation::Key(KvOp::Read { .. }), b'$') => {
            let Ok(value) = value.as_str().map(str::parse).transpose() else {
                return Outcome::Malformed("a whole number from 0, or nil");
            };
            Answer::Key(KvAnswer::Value(value))
        }
        (_, b':') if value != 0 && value != 1 => return Outcome::Malformed(EXPECTED),
        (Operation::Key(KvOp::Write { .. }), b'+') => Answer::Key(KvAnswer::Written),
        (Operation::Key(KvOp::Cas { .. }), b':') => Answer::Key(KvAnswer::Swapped(value == 1)),
        (Operation::Set(SetOp::Add(_)), b':') => Answer::Set(SetAnswer::Was(value == 0)),
        (Operation::Set(_), b':') => Answer::Set(SetAnswer::Was(value == 1)),
        _ => return Outcome::Malformed(EXPECTED),
    })
}

/// Classifies an error reply by its code. The generic code `ERR` promises nothing, because a proxy
/// or a replicated server also returns it when it gives up waiting for the command.
pub(crate) fn classify_error(error: &str) -> Outcome {
    match error.split(' ').next() {
        Some(code) if UNAVAILABLE.contains(&code) => Outcome::RetryElsewhere,
        Some(code) if REFUSALS.contains(&code) => Outcome::Refused,
        // Redis has no code of its own for a command that it lacks.
        _ if error.starts_with("ERR unknown command") => Outcome::Refused,
        _ => Outcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::prelude::Key;

    #[test]
    fn only_documented_error_codes_are_refusals() {
        for (error, expected) in [
            ("ERR Connection timed out", Outcome::Unknown),
            ("TIMEOUT no reply from leader", Outcome::Unknown),
            ("ERR leadership lost while committing log", Outcome::Unknown),
            ("upstream failure", Outcome::Unknown),
            ("ERR outcome unknown", Outcome::Unknown),
            ("ERR unknown command 'SADD'", Outcome::Refused),
            ("MOVED 3999 127.0.0.1:6381", Outcome::Refused),
            ("OOM command not allowed when used memory > 'maxmemory'.", Outcome::Refused),
        ] {
            assert_eq!(classify_error(error), expected, "{error}");
        }
    }

    #[test]
    fn only_complete_replies_are_decoded() {
        let read = Operation::Key(KvOp::Read { key: Key(0) });
        assert_eq!(Redis.encode(&read).unwrap(), b"*2\r\n$3\r\nGET\r\n$1\r\nx\r\n");
        let value = |value| Outcome::Done(Answer::Key(KvAnswer::Value(value)));
        assert_eq!(Redis.decode(b"$4\r\n70", &read), None);
        assert_eq!(Redis.decode(b"$4\r\n7002\r\n+OK\r\n", &read), Some((10, value(Some(7002)))));
        assert_eq!(Redis.decode(b"$-1\r\n", &read), Some((5, value(None))));
        let write = Operation::Key(KvOp::Write { key: Key(0), value: 1 });
        let readonly = b"-READONLY You can't write against a read only replica.\r\n";
        assert_eq!(Redis.decode(readonly, &write), Some((readonly.len(), Outcome::RetryElsewhere)));
        assert_eq!(Redis.decode(b"-ERR no\r\n", &write), Some((9, Outcome::Unknown)));
        for reply in [&b"$2\r\nab\r\n"[..], b"$x\r\n", b"+OK\r\n", b":7\r\n", b"\xff\r\n", b"\r\n"]
        {
            assert!(
                matches!(Redis.decode(reply, &read), Some((_, Outcome::Malformed(_)))),
                "{reply:?}"
            );
        }
    }
}
