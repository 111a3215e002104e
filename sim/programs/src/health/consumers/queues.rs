//! Recognises the Redis commands that use a list, a sorted set or a stream as a queue.

/// How many bytes of a segment are parsed.
const BYTES_MAX: usize = 2048;

pub(super) struct Command {
    /// The name, in upper case.
    pub(super) name: String,
    pub(super) arguments: Vec<String>,
}

impl Command {
    /// Returns the RESP commands at the start of a segment. The last one may lack arguments.
    pub(super) fn parse_all(payload: &[u8]) -> Vec<Command> {
        let (mut rest, mut commands) = (&payload[..payload.len().min(BYTES_MAX)], Vec::new());
        while let Some(count) = take_length(&mut rest, b'*') {
            let mut words = (0..count).map_while(|_| {
                let length = take_length(&mut rest, b'$')?;
                let word = rest.split_off(..length.checked_add(2)?)?;
                Some(String::from_utf8_lossy(&word[..length]).into_owned())
            });
            let Some(name) = words.next() else { break };
            commands.push(Command { name: name.to_uppercase(), arguments: words.collect() });
        }
        commands
    }

    /// Returns the keys from which the command takes entries.
    pub(super) fn sources(&self) -> &[String] {
        let all = &self.arguments[..];
        let counted = |at: usize| all.get(at + 1..)?.get(..all[at].parse().ok()?);
        let keys = match self.name.as_str() {
            "LPOP" | "RPOP" | "LMOVE" | "BLMOVE" | "RPOPLPUSH" | "BRPOPLPUSH" | "ZPOPMIN"
            | "ZPOPMAX" => all.get(..1),
            "BLPOP" | "BRPOP" | "BZPOPMIN" | "BZPOPMAX" => all.split_last().map(|it| it.1),
            "LMPOP" | "ZMPOP" => counted(0),
            "BLMPOP" | "BZMPOP" => counted(1),
            "XREAD" | "XREADGROUP" => {
                let start = all.iter().position(|it| it.eq_ignore_ascii_case("STREAMS"));
                start.map(|at| &all[at + 1..]).map(|rest| &rest[..rest.len() / 2])
            }
            _ => None,
        };
        keys.unwrap_or_default()
    }

    /// Returns how many entries the command adds to the key in its first argument.
    pub(super) fn added_entries(&self) -> usize {
        let rest = self.arguments.len().saturating_sub(1);
        match self.name.as_str() {
            "LPUSH" | "RPUSH" => rest.max(1),
            "ZADD" => (rest / 2).max(1),
            "XADD" => 1,
            _ => 0,
        }
    }
}

/// Takes a line such as `$5`.
fn take_length(bytes: &mut &[u8], marker: u8) -> Option<usize> {
    let rest = bytes.strip_prefix(&[marker])?;
    let (digits, rest) = rest.split_at(rest.iter().position(|it| !it.is_ascii_digit())?);
    *bytes = rest.strip_prefix(b"\r\n")?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_queues_are_found_in_pipelines() {
        for (text, expected) in [
            ("brpop a b 5", "a b"),
            ("BLMOVE a b LEFT RIGHT 0", "a"),
            ("BLMPOP 1 2 a b LEFT", "a b"),
            ("BLMPOP 1", ""),
            ("XREADGROUP GROUP g c BLOCK 9 streams a b > >", "a b"),
            ("LLEN a", ""),
        ] {
            let words: Vec<_> =
                text.split(' ').map(|it| format!("${}\r\n{it}\r\n", it.len())).collect();
            let bytes = format!("*1\r\n$4\r\nPING\r\n*{}\r\n{}", words.len(), words.concat());
            assert_eq!(Command::parse_all(bytes.as_bytes())[1].sources().join(" "), expected);
        }
    }
}
