//! Names the kinds of finding in plain words.

/// The title of each reason code that experiments report, and of those of crashes.
const BY_REASON: [(&str, &str); 22] = [
    ("no-serial-order", "Wrong result of a race"),
    ("write-lost", "Lost write or message"),
    ("stuck", "Work never finishes"),
    ("still-fails", "Does not recover"),
    ("applied-twice", "Applied twice"),
    ("not-idempotent", "A retry changes the result"),
    ("wrong-sum", "An amount is lost or created"),
    ("stale-cache", "Stale cache"),
    ("replicas-differ", "Replicas disagree"),
    ("hang", "A request hangs"),
    ("panic", "Panic"),
    ("out-of-memory", "Out of memory"),
    ("partial-effect", "Half-done request"),
    ("rejected-effect", "A rejected request has an effect"),
    ("missing-calls", "A call is never made"),
    ("slow-recovery", "Slow recovery"),
    ("stale-read", "Old data is served"),
    ("unreplicated-write", "A write is lost before it spreads"),
    ("empty-dependency", "Work stops after a dependency loses its data"),
    ("rows-differ", "Wrong rows in the database"),
    ("concurrent-error", "Errors under concurrency"),
    ("sequential-error", "A repeated request fails"),
];
const BY_PROPERTY: [(&str, &str); 2] = [("runs", "Crash"), ("serves", "Does not recover")];

pub(super) fn find_title(signature: &str) -> &'static str {
    let (property, reason) = signature.split_once('/').unwrap_or((signature, ""));
    let look_up = |table: &[(&str, &'static str)], key| {
        table.iter().find(|(other, _)| *other == key).map(|(_, title)| *title)
    };
    look_up(&BY_REASON, reason).or(look_up(&BY_PROPERTY, property)).unwrap_or("Failed check")
}
