//! Reduces an HTML page to its texts, its inputs and the values in its links.

use crate::programs::{UrlValue, has_key, list_url_values};
use html5gum::emitters::callback::{CallbackEmitter, CallbackEvent};
use html5gum::{Span, Tokenizer};
use serde_json::{Map, Value, json};
use std::convert::Infallible;

/// How many of the elements around a text name its field.
const LABELS_MAX: usize = 3;
/// Bounds the work for each tag, whatever the page leaves unclosed.
const DEPTH_MAX: usize = 200;
/// How many occurrences of a text are searched for its row.
const MATCHES_MAX: usize = 16;
const VOID: [&str; 13] = [
    "area", "base", "br", "col", "embed", "hr", "img", "input", "link", "meta", "source", "track",
    "wbr",
];
/// The elements whose text is no data. That of `time` changes by itself.
const WITHOUT_DATA: [&str; 5] = ["script", "style", "noscript", "svg", "time"];
/// The elements that end where the next of their kind begins.
const SELF_ENDING: [&str; 8] = ["li", "tr", "td", "th", "p", "option", "dt", "dd"];

#[derive(Default)]
struct Element {
    parent: usize,
    tag: String,
    /// The tag with its classes, such as `td.title`.
    label: String,
    has_data: bool,
    /// The attribute `name` of a `textarea` or a `select`, or that of a selected option's `select`.
    control: String,
}

/// A value by which a link, an option or a hidden input may identify a resource.
pub struct Reference {
    element: usize,
    pub value: UrlValue,
}

pub struct Page {
    /// The document, and then its elements in the order of their start tags.
    elements: Vec<Element>,
    texts: Vec<(usize, String)>,
    inputs: Map<String, Value>,
    pub references: Vec<Reference>,
}

#[derive(Default)]
struct Tag {
    name: String,
    attributes: Vec<(String, String)>,
}

impl Tag {
    fn get(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// A class with a digit is left out, since it may be an id.
    fn to_label(&self) -> String {
        let classes = self.get("class").unwrap_or_default().split_whitespace();
        let is_plain = |class: &&str| {
            class.bytes().all(|byte| byte.is_ascii_alphabetic() || b"-_".contains(&byte))
        };
        classes.filter(is_plain).fold(self.name.clone(), |label, class| format!("{label}.{class}"))
    }
}

struct Parser {
    page: Page,
    /// The indices of the open elements, the innermost last.
    open: Vec<usize>,
    tag: Tag,
}

fn append(members: &mut Map<String, Value>, key: &str, text: &str) {
    if let Value::Array(items) = members.entry(key).or_insert_with(|| json!([])) {
        items.push(text.into());
    }
}

impl Parser {
    fn handle(&mut self, event: CallbackEvent<'_>) {
        let to_text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        match event {
            CallbackEvent::OpenStartTag { name } => {
                self.tag = Tag { name: to_text(name), attributes: Vec::new() };
            }
            CallbackEvent::AttributeName { name } => {
                self.tag.attributes.push((to_text(name), String::new()));
            }
            CallbackEvent::AttributeValue { value } => {
                if let Some((_, own)) = self.tag.attributes.last_mut() {
                    *own += &to_text(value);
                }
            }
            CallbackEvent::CloseStartTag { self_closing } => self.begin(self_closing),
            CallbackEvent::EndTag { name } => {
                let is_named = |index: &usize| self.page.elements[*index].tag.as_bytes() == name;
                if let Some(position) = self.open.iter().rposition(is_named) {
                    self.open.truncate(position);
                }
            }
            CallbackEvent::String { value } => self.add_text(value),
            _ => {}
        }
    }

    fn current(&self) -> usize {
        self.open.last().copied().unwrap_or(0)
    }

    fn begin(&mut self, is_self_closing: bool) {
        let tag = std::mem::take(&mut self.tag);
        while SELF_ENDING.contains(&&*tag.name) {
            let open = &*self.page.elements[self.current()].tag;
            let is_cell = matches!(open, "td" | "th") && matches!(&*tag.name, "td" | "th" | "tr");
            if open != tag.name && !is_cell {
                break;
            }
            self.open.pop();
        }
        let (parent, index) = (self.current(), self.page.elements.len());
        let has_data = self.page.elements[parent].has_data && !WITHOUT_DATA.contains(&&*tag.name);
        let control = match &*tag.name {
            "textarea" | "select" => tag.get("name").unwrap_or_default().to_string(),
            "optgroup" | "option" => self.page.elements[parent].control.clone(),
            _ => String::new(),
        };
        if has_data {
            self.add_input(&tag, &control, index);
            self.add_links(&tag, index);
        }
        if !is_self_closing && !VOID.contains(&&*tag.name) && self.open.len() < DEPTH_MAX {
            self.open.push(index);
        }
        let label = tag.to_label();
        self.page.elements.push(Element { parent, tag: tag.name, label, has_data, control });
    }

    fn add_input(&mut self, tag: &Tag, control: &str, element: usize) {
        let is_choice = matches!(tag.get("type"), Some("checkbox" | "radio"));
        let (name, value, is_sent) = match &*tag.name {
            "input" => {
                let value = tag.get("value").or(Some(if is_choice { "on" } else { "" }));
                (tag.get("name"), value, !is_choice || tag.get("checked").is_some())
            }
            "option" => (Some(control), tag.get("value"), tag.get("selected").is_some()),
            "meta" => (tag.get("name"), tag.get("content"), true),
            _ => return,
        };
        let (Some(name), Some(value)) = (name.filter(|name| !name.is_empty()), value) else {
            return;
        };
        if is_sent {
            append(&mut self.page.inputs, name, value);
        }
        if is_choice || tag.name == "option" || tag.get("type") == Some("hidden") {
            self.page.references.push(Reference { element, value: UrlValue::named(name, value) });
        }
    }

    fn add_links(&mut self, tag: &Tag, element: usize) {
        for (name, value) in tag.attributes.iter().filter(|_| tag.name != "link") {
            let values = if name == "href" || name != "src" && value.starts_with('/') {
                list_url_values(value)
            } else if let Some(key) = name.strip_prefix("data-").filter(|key| key.ends_with("id")) {
                vec![UrlValue::named(key, value)]
            } else {
                continue;
            };
            let references = values.into_iter().map(|value| Reference { element, value });
            self.page.references.extend(references);
        }
    }

    fn add_text(&mut self, bytes: &[u8]) {
        let index = self.current();
        let element = &self.page.elements[index];
        if !element.has_data || bytes.trim_ascii().is_empty() {
            return;
        }
        let text = String::from_utf8_lossy(bytes);
        if element.tag == "textarea" && !element.control.is_empty() {
            append(&mut self.page.inputs, &element.control, text.trim());
        } else {
            self.page.texts.push((index, Vec::from_iter(text.split_whitespace()).join(" ")));
        }
    }
}

impl Page {
    /// Returns `None` unless the response is HTML. Many servers give any text that media type.
    pub fn of_response(media_type: &str, body: &[u8]) -> Option<Page> {
        let start = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body).trim_ascii_start();
        (media_type.contains("html") && start.starts_with(b"<")).then(|| Page::parse(body))
    }

    fn parse(html: &[u8]) -> Page {
        let elements = vec![Element { has_data: true, ..Element::default() }];
        let page = Page { elements, texts: Vec::new(), inputs: Map::new(), references: Vec::new() };
        let mut parser = Parser { page, open: Vec::new(), tag: Tag::default() };
        let handle = |event: CallbackEvent<'_>, _: Span<()>| -> Option<Infallible> {
            parser.handle(event);
            None
        };
        let mut emitter = CallbackEmitter::new(handle);
        emitter.naively_switch_states(true);
        let Ok(()) = Tokenizer::new_with_emitter(html, emitter).finish();
        parser.page
    }

    /// Returns an element and those that contain it, the innermost first.
    fn list_ancestors(&self, mut element: usize) -> Vec<usize> {
        let mut all = vec![element];
        while element > 0 {
            element = self.elements[element].parent;
            all.push(element);
        }
        all
    }

    /// Returns the texts by the elements around them, and the values of the inputs by their names.
    pub fn to_fields(&self) -> Value {
        let mut texts = Map::new();
        for (element, text) in &self.texts {
            let ancestors = self.list_ancestors(*element);
            let labels = ancestors.iter().take(LABELS_MAX).rev();
            let labels = Vec::from_iter(labels.map(|index| self.elements[*index].label.as_str()));
            append(&mut texts, labels.join(" ").trim(), text);
        }
        let fields = [("text", texts), ("input", self.inputs.clone())];
        fields.into_iter().map(|(name, members)| (name, Value::Object(members))).collect()
    }

    /// Returns the values of the inputs by their names, each as a list.
    pub fn inputs(&self) -> &Map<String, Value> {
        &self.inputs
    }

    /// Returns the texts inside elements whose classes suggest an error message.
    pub fn list_errors(&self) -> Vec<&str> {
        let is_error = |index: &usize| {
            ["error", "invalid", "danger"]
                .iter()
                .any(|own| self.elements[*index].label.contains(own))
        };
        let errors = self.texts.iter().filter(|(element, _)| {
            self.list_ancestors(*element).iter().take(LABELS_MAX).any(is_error)
        });
        errors.map(|(_, text)| text.as_str()).collect()
    }

    /// Returns the references that are closest to the text `key`, by their names. A row of a table
    /// or an item of a list has only its own.
    pub fn find_row(&self, key: &str) -> Option<Value> {
        let list_matches = |is_exact| {
            let matches = self.texts.iter().filter(|(_, text)| has_key(text, key, is_exact));
            Vec::from_iter(matches.take(MATCHES_MAX).map(|(element, _)| *element))
        };
        let exact = list_matches(true);
        let matches = if exact.is_empty() { list_matches(false) } else { exact };
        let to_scope = |element| {
            let mut scope = self.list_ancestors(element);
            let is_row = |index: &usize| matches!(&*self.elements[*index].tag, "tr" | "li");
            scope.truncate(scope.iter().position(is_row).map_or(DEPTH_MAX, |row| row + 1));
            scope
        };
        let scopes = Vec::from_iter(matches.into_iter().map(to_scope));
        let (mut row, mut distances) = (Map::new(), Map::new());
        for Reference { element, value: UrlValue { key, text, .. } } in &self.references {
            let ancestors = self.list_ancestors(*element);
            let measure = |scope: &Vec<usize>| scope.iter().position(|own| ancestors.contains(own));
            let Some(distance) = scopes.iter().filter_map(measure).min() else { continue };
            if distances.get(key).and_then(Value::as_u64).is_none_or(|own| own > distance as u64) {
                distances.insert(key.clone(), distance.into());
                row.insert(key.clone(), text.as_str().into());
            }
        }
        (!row.is_empty()).then_some(row.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_texts_and_inputs() {
        let html = "<meta name=csrf content='a&#43;b'><script>if (a<b) c()</script><main>
            <ul class='tasks n7'><li>Buy  milk<li class=done>Walk <time>now</time></ul>
            <input name=a><input type=checkbox name=b><input type=radio name=c value=2 checked>
            <select name=d><option value=1>One<option value=2 selected>Two</select>
            <textarea name=e><b></textarea></i>";
        let text = json!({
            "main select option": ["One", "Two"],
            "main ul.tasks li": ["Buy milk"],
            "main ul.tasks li.done": ["Walk"],
        });
        let input = json!({ "a": [""], "c": ["2"], "csrf": ["a+b"], "d": ["2"], "e": ["<b>"] });
        let page = Page::of_response("text/html", html.as_bytes()).unwrap();
        assert_eq!(page.to_fields(), json!({ "text": text, "input": input }));
        assert!(Page::of_response("text/html", b"17").is_none());
    }

    #[test]
    fn row_has_the_links_beside_its_text() {
        let html = "<a href=/tasks/new>Add</a><table>
            <tr><td>Task 2<td><a href='/tasks/8/edit?list=3'>Edit</a>
            <tr><td>Task<td data-id=9><form action=/tasks/9/delete></form></table>";
        let page = Page::parse(html.as_bytes());
        assert_eq!(page.find_row("task").unwrap()["tasks"], "9");
        assert_eq!(
            page.find_row("k 2"),
            Some(json!({ "path": "tasks", "tasks": "8", "list": "3" }))
        );
        assert_eq!(page.find_row("other"), None);
    }
}
