//! The state panel: a table of all nodes, and a diff of the selected node's view against an earlier
//! event.

use super::Scene;
use super::canvas::{Row, Tone, span};
use crate::recording::Recording;
use crate::status::Status;
use squall_engine::ids::{EventId, NodeId};
use squall_explore::text::cut;

/// Maximum widths of a column heading, a role and a value in the node table.
const HEAD: usize = 6;
const ROLE: usize = 9;
const VALUE: usize = 10;

/// Renders the node table and the diff, side by side if the panel is wide enough and stacked
/// otherwise.
pub(crate) fn state(scene: &Scene<'_>, width: usize, height: usize) -> Vec<Row> {
    let beside = width >= 70;
    let left = if beside { width / 2 } else { width };
    let nodes = scene.recording.header.nodes.len();
    let most = if beside { height } else { (nodes + 1).min(height / 2) };
    let mut table = table(scene, left, most);
    let changes = changes(scene, if beside { width - left - 2 } else { width });
    if !beside {
        table.push(Vec::new());
        table.extend(changes);
        return table;
    }
    for (index, change) in changes.into_iter().take(height).enumerate() {
        if table.len() <= index {
            table.push(Vec::new());
        }
        let taken: usize = table[index].iter().map(|(text, _)| text.chars().count()).sum();
        table[index].push(span(" ".repeat((left + 2).saturating_sub(taken))));
        table[index].extend(change);
    }
    table
}

/// Renders one row per node, with its role and as many fields as fit.
fn table(scene: &Scene<'_>, width: usize, most: usize) -> Vec<Row> {
    let Scene { recording, view } = scene;
    let nodes = recording.header.nodes.len();
    let here = view.node(recording).unwrap_or(0);
    let room = most.saturating_sub(1).max(1);
    let first = (here + 1).saturating_sub(room);
    let shown: Vec<usize> = (first..nodes.min(first + room)).collect();
    let at = view.cursor;
    let mut columns = vec![column("node", &shown, |node| recording.header.nodes[node].clone())];
    let (roles, wide) = column("role", &shown, |node| cut(&role(recording, node, at), ROLE));
    columns.push((roles, wide.max(widest_role(recording, &shown))));
    let mut taken: usize = columns.iter().map(|(_, width)| width + 1).sum();
    for name in chosen(recording, &shown, width - taken.min(width)) {
        let value = |node: usize| cut(recording.field(node, name, at).unwrap_or("-"), VALUE);
        columns.push(column(name, &shown, value));
    }
    taken = columns.iter().map(|(_, width)| width + 1).sum();
    // The partition side has the lowest priority, because the diagram also shows it.
    if recording.is_cut(at) && taken + 4 <= width {
        let side = |node: usize| recording.side(NodeId::node(node as u32), at).to_string();
        columns.push(column("side", &shown, side));
    }
    let line = |index: usize| -> String {
        let cell = |(rows, width): &(Vec<String>, usize)| format!("{:<width$} ", rows[index]);
        columns.iter().map(cell).collect::<String>().trim_end().to_string()
    };
    let tone = |index: usize| match index.checked_sub(1).map(|index| shown[index]) {
        None => Tone::Dim,
        Some(node) if recording.status(node, at) == Status::Down => Tone::Dim,
        Some(node) if node == here => Tone::Bold,
        Some(_) => Tone::Plain,
    };
    (0..=shown.len()).map(|index| vec![(line(index), tone(index))]).collect()
}

/// Returns the width of the longest role during the run, so that later columns do not shift when a
/// role changes.
fn widest_role(recording: &Recording, nodes: &[usize]) -> usize {
    let roles = nodes.iter().flat_map(|node| recording.roles(*node).take(100));
    roles.map(|(_, role)| role.chars().count().min(ROLE)).max().unwrap_or(0)
}

/// Selects the fields that fit in the available width, and returns them in their original order.
///
/// The selection is based on the values at the end of the run, so it does not depend on the cursor.
/// Fields that differ between nodes have the highest priority, followed by fields that ever
/// changed. Fields that duplicate another field have the lowest priority.
fn chosen<'a>(recording: &'a Recording, nodes: &[usize], mut room: usize) -> Vec<&'a str> {
    let at = recording.violation().map_or(recording.last(), |violation| violation.event);
    let mut names: Vec<&str> = Vec::new();
    for name in nodes.iter().flat_map(|node| recording.field_names(*node)) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let values = |name: &str| -> Vec<Option<&str>> {
        nodes.iter().map(|node| recording.field(*node, name, at)).collect()
    };
    let all: Vec<Vec<Option<&str>>> = names.iter().map(|name| values(name)).collect();
    let rank = |place: &usize| {
        let (name, own) = (names[*place], &all[*place]);
        let changed = |node: &usize| recording.values(*node, name).nth(1).is_some();
        match own.iter().any(|value| *value != own[0]) {
            true if all[..*place].contains(own) => 3,
            true => 0,
            false if nodes.iter().any(changed) => 1,
            false => 2,
        }
    };
    let mut order: Vec<usize> = (0..names.len()).collect();
    order.sort_by_key(rank);
    order.retain(|place| {
        let told = all[*place].iter().map(|value| value.map_or(1, |value| value.chars().count()));
        let wide = told.max().unwrap_or(0).min(VALUE).max(names[*place].chars().count().min(HEAD));
        let fits = wide <= room;
        room -= if fits { (wide + 1).min(room) } else { 0 };
        fits
    });
    order.sort_unstable();
    order.into_iter().map(|place| names[place]).collect()
}

/// Returns the cells of a table column, starting with the heading, and the column's width.
fn column(name: &str, nodes: &[usize], value: impl Fn(usize) -> String) -> (Vec<String>, usize) {
    let values = nodes.iter().map(|node| value(*node));
    let rows: Vec<String> = std::iter::once(cut(name, HEAD)).chain(values).collect();
    let width = rows.iter().map(|row| row.chars().count()).max().unwrap_or(0);
    (rows, width)
}

fn role(recording: &Recording, node: usize, at: EventId) -> String {
    match recording.status(node, at) {
        Status::Down => "down".to_string(),
        Status::Paused => "paused".to_string(),
        Status::Up => match recording.role(node, at) {
            leads @ ("leader" | "primary" | "master") => leads.to_uppercase(),
            other => cut(other, 13),
        },
    }
}

/// Renders the selected node's diff against the base event, followed by the changes on other nodes.
fn changes(scene: &Scene<'_>, width: usize) -> Vec<Row> {
    let Scene { recording, view } = scene;
    let (at, base) = (view.cursor, view.base_event(recording));
    let mut rows = Vec::new();
    let here = view.node(recording);
    let mut unchanged = 0;
    for node in 0..recording.header.nodes.len() {
        let all = fields(recording, node, base, at);
        let changed = all.iter().any(|field| field.sign != ' ');
        if Some(node) == here {
            let head = format!("{} at {at}  Δ since {base} (D)", recording.header.nodes[node]);
            let mut own = vec![vec![(cut(&head, width), Tone::Bold)]];
            let shown = all.iter().filter(|field| view.unchanged || field.sign != ' ');
            own.extend(shown.map(|field| field.row(view.field.as_deref(), width)));
            rows.splice(0..0, own);
        } else if changed {
            let name = &recording.header.nodes[node];
            rows.push(vec![(name.clone(), Tone::Bold)]);
            let news = all.iter().filter(|field| field.sign != ' ');
            rows.extend(news.map(|field| field.row(None, width)));
        } else {
            unchanged += 1;
        }
    }
    let others = if here.is_some() { "other " } else { "" };
    let nodes = if unchanged == 1 { "node" } else { "nodes" };
    let told = format!("{unchanged} {others}{nodes} unchanged (u: fields, d D: base)");
    rows.push(vec![(cut(&told, width), Tone::Dim)]);
    rows
}

struct Field {
    sign: char,
    name: String,
    told: String,
}

impl Field {
    fn row(&self, focus: Option<&str>, width: usize) -> Row {
        let tone = match self.sign {
            '+' => Tone::Plus,
            '-' => Tone::Minus,
            '~' => Tone::Changed,
            _ => Tone::Plain,
        };
        let mark = if focus == Some(&self.name) { '▌' } else { self.sign };
        let text = format!("{mark} {:<12} {}", cut(&self.name, 12), self.told);
        vec![(cut(&text, width), tone)]
    }
}

fn fields(recording: &Recording, node: usize, base: EventId, at: EventId) -> Vec<Field> {
    let old_role = role(recording, node, base);
    let role = role(recording, node, at);
    let role = Some(role.as_str()).filter(|role| !role.is_empty());
    let mut all = vec![field("role", Some(&old_role).filter(|old| !old.is_empty()), role)];
    for name in recording.field_names(node) {
        let value = |at| recording.field(node, name, at).map(str::to_string);
        all.push(field(name, value(base).as_ref(), value(at).as_deref()));
    }
    all
}

fn field(name: &str, old: Option<&String>, new: Option<&str>) -> Field {
    let (sign, told) = match (old, new) {
        (None, None) => (' ', "-".to_string()),
        (None, Some(new)) => ('+', new.to_string()),
        (Some(old), None) => ('-', old.clone()),
        (Some(old), Some(new)) if old == new => (' ', new.to_string()),
        (Some(old), Some(new)) => ('~', format!("{old} -> {new}")),
    };
    Field { sign, name: name.to_string(), told }
}
