//! Opens an HTML report in headless Chromium and checks that it works:
//! `cargo run -p squall-tests --example browser -- report.html [screenshot.png]`.
//!
//! The check interacts with the page as a user would, through clicks and key presses. Any console
//! output fails the check.

#![allow(clippy::disallowed_methods, reason = "it drives another program")]

use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// Shell script that launches Chromium. The DevTools protocol uses file descriptors 3 and 4, so the
/// script redirects them to our pipes. Chromium only runs as root with its sandbox disabled.
const START: &str = "[ \"$(id -u)\" != 0 ] || set -- --no-sandbox \"$@\"; \
                     exec chromium \"$@\" 3<&0 4>&1 1>&2";
const OPTIONS: [&str; 9] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--hide-scrollbars",
    "--remote-debugging-pipe",
];

/// JavaScript that returns the words on the page that are split across lines. Very long words are
/// allowed to split.
const BROKEN: &str = "(() => { \
    const texts = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT); \
    const broken = []; \
    while (texts.nextNode()) \
        for (const word of texts.currentNode.data.matchAll(/\\w{2,24}/g)) { \
            const range = new Range(); \
            range.setStart(texts.currentNode, word.index); \
            range.setEnd(texts.currentNode, word.index + word[0].length); \
            const lines = new Set([...range.getClientRects()].map((box) => box.top)); \
            if (lines.size > 1) broken.push(word[0]); \
        } \
    return broken.join(' '); })()";

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [page, rest @ ..] = arguments.as_slice() else {
        panic!("usage: browser PAGE.html [SCREENSHOT.png [WIDTHxHEIGHT [dark]]]");
    };
    let page = std::fs::canonicalize(page).expect("HTML file exists");
    let mut browser = Browser::start();
    let size = rest.get(1).map_or((1280, 900), |size| {
        let (width, height) = size.split_once('x').expect("a size is WIDTHxHEIGHT");
        (width.parse().expect("a width"), height.parse().expect("a height"))
    });
    browser.look(size, rest.get(2).is_some_and(|word| word == "dark"));
    browser.open(&page);
    check(&mut browser, size);
    assert_eq!(browser.text(BROKEN), "", "words are split across lines");
    if let Some(path) = rest.first() {
        browser.shoot(path);
    }
    let told = browser.close();
    assert!(told.is_empty(), "unexpected console output: {told:#?}");
    println!("{}: events, keys, zoom and links work, and the console is silent", page.display());
}

/// Exercises the report's clicks, keyboard shortcuts, zoom and links.
fn check(browser: &mut Browser, (width, _): (u32, u32)) {
    let here = "document.querySelector('svg .here').id";
    let head = "document.querySelector('#state h3').textContent";
    let first = browser.text(here);
    assert!(browser.text(head).contains(&first.replace('e', "#")), "the page should open at {first}");

    let rows = "[...document.querySelectorAll('svg.diagram .event')]";
    let above = format!("{rows}[{rows}.findIndex((row) => row.id === '{first}') - 2]");
    browser.click(&format!("{above}.querySelector('text')"));
    let second = browser.text(here);
    assert_eq!(second, browser.text(&format!("{above}.id").replace(&first, &first)));
    assert_ne!(second, first, "clicking an event should select it");
    assert!(browser.text(head).contains(&second.replace('e', "#")), "the state should follow the selection");
    let fields = "String(document.querySelectorAll('#state td').length)";
    assert_ne!(browser.text(fields), "0", "the state has fields");

    browser.key("j");
    let third = browser.text(here);
    browser.key("k");
    assert_eq!((third != second, browser.text(here)), (true, second), "j and k step");
    browser.text("document.getElementById('scroll').scrollIntoView({ block: 'center' })");
    for _ in 0..30 {
        browser.key("k");
        let there = "document.elementFromPoint(innerWidth / 2, document.querySelector('svg .here')\
                     .getBoundingClientRect().top + 5).closest('.event')?.id ?? 'nothing'";
        assert_eq!(browser.text(there), browser.text(here), "nothing covers the event");
    }
    browser.key("v");
    assert_eq!(browser.text(here), first, "v goes to the violation");
    browser.key("h");
    assert_ne!(browser.text(here), first, "h goes to the cause");
    browser.key("v");

    let wide = "String(document.querySelector('svg.diagram').getBoundingClientRect().width)";
    let before: f64 = browser.text(wide).parse().expect("a width");
    browser.key("+");
    let after: f64 = browser.text(wide).parse().expect("a width");
    assert!(after > before * 1.2, "+ zooms: {before} to {after}");
    browser.click("document.getElementById('out')");
    let back: f64 = browser.text(wide).parse().expect("a width");
    assert!((back - before).abs() < 1.0, "the button zooms back: {back}");

    browser.click("document.querySelector('.story a')");
    let linked = browser.text("document.querySelector('.story a').hash.slice(1)");
    assert_eq!(browser.text(here), linked, "a step of the story leads to its event");
    let seen = "(() => { const row = document.querySelector('svg .here').getBoundingClientRect(); \
                return String(row.top >= 0 && row.bottom <= innerHeight); })()";
    assert_eq!(browser.text(seen), "true", "the link should scroll its event into view");
    browser.key("v");

    let overflow = browser.text("String(document.documentElement.scrollWidth)");
    let overflow: u32 = overflow.parse().expect("a width");
    assert!(overflow <= width, "the page is {overflow} wide and the window {width}");
}

/// A headless Chromium process with a single tab.
struct Browser {
    child: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    folder: PathBuf,
    session: Option<String>,
    number: u64,
    /// Console messages and exceptions received so far.
    told: Vec<String>,
    loaded: bool,
}

impl Browser {
    fn start() -> Browser {
        let folder = std::env::temp_dir().join(format!("squall-browser-{}", std::process::id()));
        std::fs::create_dir(&folder).expect("profile directory can be created");
        let mut child = Command::new("sh")
            .args(["-c", START, "sh"])
            .args(OPTIONS)
            .arg(format!("--user-data-dir={}", folder.display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("sh is installed");
        let to = child.stdin.take().expect("stream is piped");
        let from = BufReader::new(child.stdout.take().expect("stream is piped"));
        let (session, told) = (None, Vec::new());
        let mut browser =
            Browser { child, to, from, folder, session, number: 0, told, loaded: false };
        let target = browser.ask("Target.createTarget", json!({"url": "about:blank"}));
        let id = target["targetId"].as_str().expect("a target has an id");
        let session =
            browser.ask("Target.attachToTarget", json!({"targetId": id, "flatten": true}));
        browser.session = session["sessionId"].as_str().map(str::to_string);
        for domain in ["Page", "Runtime", "Log"] {
            browser.ask(&format!("{domain}.enable"), json!({}));
        }
        browser
    }

    /// Sends a DevTools request and waits for the response, recording any events that arrive first.
    fn ask(&mut self, method: &str, params: Value) -> Value {
        self.number += 1;
        let mut message = json!({"id": self.number, "method": method, "params": params});
        if let Some(session) = &self.session {
            message["sessionId"] = session.as_str().into();
        }
        write!(self.to, "{message}\0").and_then(|()| self.to.flush()).expect("write to chromium");
        loop {
            let answer = self.hear();
            if answer["id"] == self.number {
                assert!(answer["error"].is_null(), "{method}: {}", answer["error"]);
                return answer["result"].clone();
            }
        }
    }

    fn hear(&mut self) -> Value {
        let mut bytes = Vec::new();
        self.from.read_until(0, &mut bytes).expect("read from chromium");
        assert!(bytes.pop().is_some(), "chromium has ended: is it installed?");
        let message: Value = serde_json::from_slice(&bytes).expect("valid JSON");
        match message["method"].as_str() {
            Some("Runtime.consoleAPICalled" | "Runtime.exceptionThrown" | "Log.entryAdded") => {
                self.told.push(message["params"].to_string());
            }
            Some("Page.loadEventFired") => self.loaded = true,
            _ => {}
        }
        message
    }

    fn look(&mut self, (width, height): (u32, u32), dark: bool) {
        let size = json!({
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600,
        });
        self.ask("Emulation.setDeviceMetricsOverride", size);
        let scheme = if dark { "dark" } else { "light" };
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.ask("Emulation.setEmulatedMedia", features);
    }

    fn open(&mut self, page: &Path) {
        self.ask("Page.navigate", json!({"url": format!("file://{}", page.display())}));
        while !self.loaded {
            self.hear();
        }
    }

    /// Evaluates a JavaScript expression and returns its string value.
    fn text(&mut self, expression: &str) -> String {
        let asked = json!({"expression": expression, "returnByValue": true});
        let answer = self.ask("Runtime.evaluate", asked);
        assert!(answer["exceptionDetails"].is_null(), "{expression}: {answer}");
        answer["result"]["value"].as_str().unwrap_or_default().to_string()
    }

    /// Clicks the centre of an element.
    fn click(&mut self, element: &str) {
        self.text(&format!("{element}.scrollIntoView({{ block: 'center' }})"));
        let place = format!(
            "(() => {{ const box = {element}.getBoundingClientRect(); \
             return `${{box.x + box.width / 2}} ${{box.y + box.height / 2}}`; }})()"
        );
        let place = self.text(&place);
        let (x, y) = place.split_once(' ').expect("two numbers");
        let (x, y): (f64, f64) = (x.parse().expect("a number"), y.parse().expect("a number"));
        for kind in ["mousePressed", "mouseReleased"] {
            let event = json!({"type": kind, "x": x, "y": y, "button": "left", "clickCount": 1});
            self.ask("Input.dispatchMouseEvent", event);
        }
    }

    fn key(&mut self, key: &str) {
        for kind in ["keyDown", "keyUp"] {
            self.ask("Input.dispatchKeyEvent", json!({"type": kind, "key": key, "text": key}));
        }
    }

    /// Saves a screenshot of the whole page as a PNG file.
    fn shoot(&mut self, path: &str) {
        self.text("window.scrollTo(0, 0)");
        let asked = json!({"format": "png", "captureBeyondViewport": true});
        let drawn = self.ask("Page.captureScreenshot", asked);
        let bytes = unpacked(drawn["data"].as_str().expect("base64 image data"));
        std::fs::write(path, bytes).expect("screenshot file is writable");
    }

    /// Closes the browser and returns its console messages.
    fn close(mut self) -> Vec<String> {
        self.session = None;
        self.ask("Browser.close", json!({}));
        self.child.wait().expect("chromium exits");
        std::fs::remove_dir_all(&self.folder).expect("cleanup succeeds");
        self.told
    }
}

fn unpacked(text: &str) -> Vec<u8> {
    let value = |letter: u8| match letter {
        b'A'..=b'Z' => Some(letter - b'A'),
        b'a'..=b'z' => Some(letter - b'a' + 26),
        b'0'..=b'9' => Some(letter - b'0' + 52),
        b'+' => Some(62),
        b'/' => Some(63),
        _ => None,
    };
    let values: Vec<u8> = text.bytes().filter_map(value).collect();
    let group = |chunk: &[u8]| {
        let bits = chunk.iter().fold(0_u32, |bits, value| bits << 6 | u32::from(*value));
        let bits = bits << (6 * (4 - chunk.len()));
        bits.to_be_bytes()[1..chunk.len()].to_vec()
    };
    values.chunks(4).flat_map(group).collect()
}
