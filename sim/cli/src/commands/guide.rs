//! `squall help guide`: renders the Markdown pages of the guide for a terminal.

use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::output::formatting::{WIDTH, wrap_words};

macro_rules! pages {
    ($($topic:literal {$(
        $module:ident $file:literal $(+ $source:literal)? $((formerly $($old:ident)+))?:
            $about:literal
    )*})*) => {
        pub(super) const PAGES: &[super::GuidePage] = &[$($(super::GuidePage {
            topic: $topic,
            name: $file,
            aliases: &[$($(stringify!($old)),+)?],
            about: $about,
            text: concat!(
                include_str!(concat!($file, ".md"))
                $(, "\n```rust\n", include_str!($source), "```\n")?
            ),
        }),*),*];
    };
}

#[path = "../../guide/pages.rs"]
mod pages;

use pages::PAGES;

struct GuidePage {
    /// The heading under which the index lists the page.
    topic: &'static str,
    name: &'static str,
    /// The module names of pages from earlier releases that are now part of this page.
    aliases: &'static [&'static str],
    /// A one-line summary.
    about: &'static str,
    text: &'static str,
}

/// The page name that selects all pages.
const ALL: &str = "all";

/// The pages whose sections exist only in the book, where `.ci/book.py` generates them.
const GENERATED_PAGES: [&str; 3] = ["commands", "keys", "warnings"];

/// Prints `PAGE` or `PAGE#ANCHOR`. Without a name, prints the index, followed by all pages if the
/// output is not a terminal.
pub(crate) fn print_guide(name: Option<&str>, console: &mut Console<'_>) -> Result<Exit, CliError> {
    let text = match name {
        None if console.out_is_terminal => render_index(),
        None | Some(ALL) => render_all_pages(),
        Some(target) => render_markdown(find_text(target).map_err(CliError::Usage)?),
    };
    console.print(&text)?;
    Ok(Exit::Fine)
}

pub(crate) fn has_page(name: &str) -> bool {
    find_page(name).is_some()
}

fn find_page(name: &str) -> Option<&'static GuidePage> {
    let module = name.replace('-', "_");
    PAGES.iter().find(|page| page.name == name || page.aliases.contains(&module.as_str()))
}

/// Returns the Markdown of `PAGE`, or of the second-level section `PAGE#ANCHOR`.
fn find_text(target: &str) -> Result<&'static str, String> {
    let (name, anchor) = target.split_once('#').unwrap_or((target, ""));
    let Some(page) = find_page(name) else {
        let names: Vec<&str> = PAGES.iter().map(|page| page.name).collect();
        return Err(format!("the guide has no page `{name}`; its pages are {}", names.join(", ")));
    };
    if anchor.is_empty() || GENERATED_PAGES.contains(&name) {
        return Ok(page.text);
    }
    for (start, _) in page.text.match_indices("\n## ") {
        let rest = &page.text[start + 1..];
        if rest.lines().next().is_some_and(|heading| anchor_of(heading) == anchor) {
            return Ok(rest.split_once("\n## ").map_or(rest, |(section, _)| section));
        }
    }
    Err(format!("the page `{name}` has no section `{anchor}`"))
}

/// Returns the anchor that mdBook, GitHub and rustdoc give a heading.
fn anchor_of(heading: &str) -> String {
    let mut anchor = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
    anchor.retain(|ch| ch.is_alphanumeric() || matches!(ch, '-' | '_'));
    anchor
}

/// Renders the list of pages with their summaries.
fn render_index() -> String {
    let contents = render_contents(|page| page.about);
    format!("`squall help guide PAGE` prints one page, and `{ALL}` all of them.\n{contents}")
}

/// Renders a table of contents followed by every page.
fn render_all_pages() -> String {
    let contents = render_contents(|page| {
        page.text.lines().next().unwrap_or_default().trim_start_matches("# ")
    });
    let mut text = format!("The guide. `squall help guide PAGE` prints one page.\n{contents}");
    for page in PAGES {
        text += &format!("\n{}", render_markdown(page.text));
    }
    text
}

/// Renders the name and description of each page, grouped by topic.
fn render_contents(describe: fn(&GuidePage) -> &str) -> String {
    let mut text = String::new();
    for pages in PAGES.chunk_by(|page, next| page.topic == next.topic) {
        text += &format!("\n{}:\n", pages[0].topic);
        for page in pages {
            text += &format!("  {:<17} {}\n", page.name, describe(page));
        }
    }
    text
}

/// Renders Markdown as plain text: wraps paragraphs, aligns tables and indents code.
fn render_markdown(page: &str) -> String {
    let mut out = Vec::new();
    let mut lines = page.lines().peekable();
    while let Some(line) = lines.next() {
        if let Some(language) = line.strip_prefix("```") {
            let code = lines.by_ref().take_while(|line| *line != "```");
            // As in rustdoc, hide lines of Rust examples that start with `# `.
            let hidden = |line: &&str| language.starts_with("rust") && line.starts_with("# ");
            out.extend(code.filter(|line| !hidden(line)).map(|line| format!("    {line}")));
        } else if line.starts_with('|') {
            let mut rows = vec![line];
            while let Some(row) = lines.next_if(|line| line.starts_with('|')) {
                rows.push(row);
            }
            out.extend(render_table(&rows));
        } else if line.starts_with("![") {
            lines.next_if_eq(&"");
        } else if line.is_empty() || line.starts_with(['#', ' ']) {
            out.push(line.to_string());
        } else if !is_link_definition(line) {
            let mut paragraph = line.to_string();
            let is_continuation = |line: &&str| {
                let starts_block = line.starts_with(['|', '#']) || line.starts_with("```");
                !line.is_empty() && !starts_block && list_marker(line).is_empty()
            };
            while let Some(next) = lines.next_if(is_continuation) {
                paragraph += &format!(" {}", next.trim_start());
            }
            out.extend(wrap_paragraph(&paragraph));
        }
    }
    while out.last().is_some_and(String::is_empty) {
        out.pop();
    }
    out.iter().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Returns true for a Markdown link definition such as `[name]: file.md`.
fn is_link_definition(line: &str) -> bool {
    line.starts_with('[') && line.contains("]: ")
}

/// Returns the `* ` or `1. ` that starts a list item, or an empty string.
fn list_marker(line: &str) -> &str {
    match line.as_bytes() {
        [b'*', b' ', ..] => &line[..2],
        [b'1'..=b'9', b'.', b' ', ..] => &line[..3],
        _ => "",
    }
}

/// Wraps a paragraph or a list item.
fn wrap_paragraph(paragraph: &str) -> Vec<String> {
    let marker = list_marker(paragraph);
    let indent = marker.len();
    let lines = wrap_words(&render_inline(&paragraph[indent..]), WIDTH - indent);
    let markers = std::iter::once(marker).chain(std::iter::repeat(""));
    markers.zip(lines).map(|(marker, line)| format!("{marker:indent$}{line}")).collect()
}

/// The maximum width of every table column except the last.
const MAX_COLUMN_WIDTH: usize = 44;

/// Renders a Markdown table as aligned columns, wrapping cells that are too long.
fn render_table(rows: &[&str]) -> Vec<String> {
    let cells = |row: &&str| -> Vec<String> {
        // An escaped `\|` is text. NUL stands for it while the row is split.
        let row = row.replace("\\|", "\0");
        let cells = row.trim_matches('|').split('|');
        cells.map(|cell| render_inline(&cell.trim().replace('\0', "|"))).collect()
    };
    let rows: Vec<Vec<String>> =
        rows.iter().filter(|row| !row.starts_with("|--")).map(cells).collect();
    let last = rows[0].len() - 1;
    let column = |index: usize| rows.iter().filter_map(move |row| row.get(index));
    let width = |index: usize| {
        let lengths = column(index).map(|cell| cell.chars().count());
        lengths.max().unwrap_or(0).min(MAX_COLUMN_WIDTH)
    };
    let longest_word = |index: usize| {
        let words = column(index).flat_map(|cell| cell.split(' '));
        words.map(|word| word.chars().count()).max().unwrap_or(0)
    };
    let mut widths: Vec<usize> = (0..last).map(width).collect();
    let used = |widths: &[usize]| 2 + widths.iter().map(|width| width + 2).sum::<usize>();
    let last_width = width(last).min(MAX_COLUMN_WIDTH / 3).max(longest_word(last));
    while used(&widths) + last_width > WIDTH
        && let Some(index) = (0..last).max_by_key(|&at| (widths[at] > longest_word(at), widths[at]))
    {
        widths[index] -= 1;
    }
    widths.push(WIDTH - used(&widths));
    let mut out = Vec::new();
    for row in &rows {
        let wrapped: Vec<Vec<String>> =
            row.iter().zip(&widths).map(|(cell, width)| wrap_words(cell, *width)).collect();
        let height = wrapped.iter().map(Vec::len).max().unwrap_or(0);
        for line in 0..height {
            let mut text = " ".to_string();
            for (cell, width) in wrapped.iter().zip(&widths) {
                let part = cell.get(line).map_or("", String::as_str);
                text += &format!(" {part:<width$} ");
            }
            out.push(text);
        }
        if out.len() == height {
            // Add a blank line after the header row.
            out.push(String::new());
        }
    }
    out
}

/// Strips inline Markdown. Links to guide pages become `squall help guide` commands, and other
/// links show their URL.
fn render_inline(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(at) = rest.find(['`', '[', '*']) {
        out += &rest[..at];
        rest = &rest[at..];
        let parsed = match rest.as_bytes()[0] {
            b'`' => rest[1..].find('`').map(|end| (rest[..end + 2].to_string(), end + 2)),
            b'[' => parse_link(rest),
            _ => rest.starts_with("**").then(|| (String::new(), 2)),
        };
        let (rendered, length) = parsed.unwrap_or_else(|| (rest[..1].to_string(), 1));
        out += &rendered;
        rest = &rest[length..];
    }
    out + rest
}

/// Parses the Markdown link at the start of `text`. Returns the rendered link and the number of
/// bytes consumed.
fn parse_link(text: &str) -> Option<(String, usize)> {
    let (label, after) = text[1..].split_once(']')?;
    let (open, close) = match after.as_bytes().first()? {
        b'[' => ('[', ']'),
        b'(' => ('(', ')'),
        _ => return None,
    };
    let (target, _) = after.strip_prefix(open)?.split_once(close)?;
    let length = 1 + label.len() + 1 + 1 + target.len() + 1;
    let rendered = match open {
        '[' => format!("{label} (`squall help guide {target}`)"),
        _ if target.starts_with('#') => label.to_string(),
        _ => format!("{label} ({target})"),
    };
    Some((rendered, length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inline_markdown_renders_as_plain_text() {
        for (text, want) in [
            ("see [Checks][checks].", "see Checks (`squall help guide checks`)."),
            ("[`foca`](https://crates.io/crates/foca)", "`foca` (https://crates.io/crates/foca)"),
            (
                "a list [1, 2], `[[faults]]` and `[a][b]`",
                "a list [1, 2], `[[faults]]` and `[a][b]`",
            ),
            ("see [below](#limits)", "see below"),
            ("**bold** and 2 * 3", "bold and 2 * 3"),
        ] {
            assert_eq!(render_inline(text), want);
        }
    }

    #[test]
    fn rendered_pages_fit_line_width() {
        let page = "# T\n\nSome\nwords.\n\n| a | b |\n|---|---|\n| `x` | y |\n\n\
                    ```rust\n# hidden\nlet a;\n```\n\n[x]: x.md\n";
        let want = "# T\n\nSome words.\n\n  a    b\n\n  `x`  y\n\n    let a;\n";
        assert_eq!(render_markdown(page), want);
        for GuidePage { name, text, .. } in PAGES {
            let text = render_markdown(text);
            let prose = text.lines().filter(|line| !line.starts_with("    "));
            let wide: Vec<&str> = prose.filter(|line| line.chars().count() > WIDTH).collect();
            assert_eq!(wide, Vec::<&str>::new(), "{name}");
        }
    }

    #[test]
    fn table_column_is_as_wide_as_its_longest_word() {
        let (word, prose) = ("w".repeat(40), "some prose ".repeat(8));
        let row = format!("| {word} | {prose} | {prose} | {prose} |");
        let lines = render_table(&["| a | b | c | d |", &row]);
        assert_eq!(lines[0].find('b'), lines[2].find("some"));
    }

    #[test]
    fn escaped_pipe_stays_in_its_cell() {
        let rows = ["| mark | meaning |", "|---|---|", "| `\\|` | log |"];
        assert_eq!(render_table(&rows)[2].trim(), "`|`   log");
    }

    #[test]
    fn merged_pages_keep_their_names() {
        for (old, new) in [
            ("failures", "debugging"),
            ("vacuity", "checks"),
            ("crash-states", "exhaustive"),
            ("limits", "stability"),
            ("recordings", "api"),
        ] {
            assert_eq!(find_page(old).map(|page| page.name), Some(new));
        }
    }

    #[test]
    fn all_links_resolve_to_guide_pages() {
        let anchors = include_str!("../../guide/anchors.txt");
        for GuidePage { name, text: page, .. } in PAGES {
            for part in page.split("][").skip(1) {
                let Some((target, _)) = part.split_once(']') else { continue };
                let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
                assert!(PAGES.iter().any(|page| page.name == file), "{name}: {target}");
                assert_eq!(find_text(target).err(), None, "{name}");
                let line = format!("\n[{target}]: {file}.md{anchor}\n");
                assert!(page.contains(&line), "{name} lacks {line}");
                let module = file.replace('-', "_");
                let line = format!("[{target}]: crate::guide::{module}{anchor}\n");
                assert!(anchor.is_empty() || anchors.contains(&line), "anchors.txt lacks {line}");
            }
        }
    }
}
