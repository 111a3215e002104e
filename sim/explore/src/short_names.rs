//! Shortens node names for display: if the kind `etcd2` has one node, `etcd21` becomes `etcd2`.
//! Only final output is rewritten, since the full name seeds random streams and is stored in files.

use squall_engine::scenario::Roster;
use squall_engine::scenario::tables::Cluster;
use std::borrow::Cow;

/// Pairs of a node's full name and its short one.
#[derive(Debug, Default)]
pub struct ShortNames(Vec<(String, String)>);

impl ShortNames {
    /// Registers each node of `cluster` that has a short name.
    pub fn add(&mut self, cluster: &Cluster) {
        let roster = Roster::new(cluster, &[]);
        for kind in roster.kinds() {
            let name = roster.find(kind).map(|node| roster.name(node));
            self.0.extend(name.filter(|name| name != kind).map(|name| (name, kind.to_string())));
        }
    }

    /// Replaces the full names in `text`, except in paths and longer names. Columns stay aligned.
    #[must_use]
    pub fn apply<'t>(&self, text: &'t str) -> Cow<'t, str> {
        let is_joined = |c: char| c.is_alphanumeric() || "/_-".contains(c);
        let mut text = Cow::Borrowed(text);
        for (full, short) in &self.0 {
            let mut end = text.len();
            while let Some(start) = text[..end].rfind(full.as_str()) {
                end = start;
                let (before, after) = (&text[..start], &text[start + full.len()..]);
                if before.ends_with(is_joined)
                    || after.strip_prefix('.').unwrap_or(after).starts_with(is_joined)
                {
                    continue;
                }
                let padded = format!("  {}", " ".repeat(full.len() - short.len()));
                text = format!("{before}{short}{}", after.replacen("  ", &padded, 1)).into();
            }
        }
        text
    }
}
