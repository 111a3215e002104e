//! Opens an HTML report in headless Chromium and checks that it works:
//! `target/debug/examples/browser report.html [screenshot.png]`, after
//! `cargo build --workspace --example browser`.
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
const LAUNCH_SCRIPT: &str = "[ \"$(id -u)\" != 0 ] || set -- --no-sandbox \"$@\"; \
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

/// JavaScript that finds the words on the page that are split across lines. It ignores very long
/// words, which are allowed to split.
const FIND_SPLIT_WORDS: &str = "(() => { \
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

/// JavaScript that measures how much room an event's text has before the diagram scrolls.
const MEASURE_TEXT_ROOM: &str = "String(document.getElementById('scroll').clientWidth \
    - document.querySelector('svg .here text:last-of-type').getAttribute('x'))";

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
    browser.set_viewport(size, rest.get(2).is_some_and(|argument| argument == "dark"));
    browser.open(&page);
    check_interactions(&mut browser, size);
    if size.0 >= 1280 {
        let room: f64 = browser.evaluate(MEASURE_TEXT_ROOM).parse().expect("a width");
        assert!(room >= 400.0, "only {room} px of an event's text are visible");
    }
    assert_eq!(browser.evaluate(FIND_SPLIT_WORDS), "", "words are split across lines");
    if let Some(path) = rest.first() {
        browser.save_screenshot(path);
    }
    let console_messages = browser.close();
    assert!(console_messages.is_empty(), "unexpected console output: {console_messages:#?}");
    println!("{}: events, keys, zoom and links work, and the console is silent", page.display());
}

/// Exercises the report's clicks, keyboard shortcuts, zoom and links.
fn check_interactions(browser: &mut Browser, (width, _): (u32, u32)) {
    let selected_id = "document.querySelector('svg .here').id";
    let heading = "document.querySelector('#state h3').textContent";
    let first = browser.evaluate(selected_id);
    assert!(
        browser.evaluate(heading).contains(&first.replace('e', "#")),
        "the page should open at {first}"
    );

    let rows = "[...document.querySelectorAll('svg.diagram .event')]";
    let above = format!("{rows}[{rows}.findIndex((row) => row.id === '{first}') - 2]");
    browser.click(&format!("{above}.querySelector('text')"));
    let second = browser.evaluate(selected_id);
    assert_eq!(second, browser.evaluate(&format!("{above}.id").replace(&first, &first)));
    assert_ne!(second, first, "clicking an event should select it");
    assert!(
        browser.evaluate(heading).contains(&second.replace('e', "#")),
        "the state should follow the selection"
    );
    let fields = "String(document.querySelectorAll('#state td').length)";
    assert_ne!(browser.evaluate(fields), "0", "the state has fields");

    browser.press_key("j");
    let third = browser.evaluate(selected_id);
    browser.press_key("k");
    assert_eq!((third != second, browser.evaluate(selected_id)), (true, second), "j and k step");
    browser.evaluate("document.getElementById('scroll').scrollIntoView({ block: 'center' })");
    for _ in 0..30 {
        browser.press_key("k");
        let topmost_id = "document.elementFromPoint(innerWidth / 2, document.querySelector('svg \
             .here').getBoundingClientRect().top + 5).closest('.event')?.id ?? 'nothing'";
        assert_eq!(
            browser.evaluate(topmost_id),
            browser.evaluate(selected_id),
            "nothing covers the event"
        );
    }
    browser.press_key("v");
    assert_eq!(browser.evaluate(selected_id), first, "v goes to the violation");
    browser.press_key("h");
    assert_ne!(browser.evaluate(selected_id), first, "h goes to the cause");
    browser.press_key("v");

    let diagram_width =
        "String(document.querySelector('svg.diagram').getBoundingClientRect().width)";
    let before: f64 = browser.evaluate(diagram_width).parse().expect("a width");
    browser.press_key("+");
    let after: f64 = browser.evaluate(diagram_width).parse().expect("a width");
    assert!(after > before * 1.2, "+ zooms: {before} to {after}");
    browser.click("document.getElementById('out')");
    let back: f64 = browser.evaluate(diagram_width).parse().expect("a width");
    assert!((back - before).abs() < 1.0, "the button zooms back: {back}");

    browser.click("document.querySelector('.story a')");
    let linked = browser.evaluate("document.querySelector('.story a').hash.slice(1)");
    assert_eq!(browser.evaluate(selected_id), linked, "a step of the story leads to its event");
    let is_visible = "(() => { const row = document.querySelector('svg \
         .here').getBoundingClientRect(); return String(row.top >= 0 && row.bottom <= \
         innerHeight); })()";
    assert_eq!(browser.evaluate(is_visible), "true", "the link should scroll its event into view");
    browser.press_key("v");

    let overflow = browser.evaluate("String(document.documentElement.scrollWidth)");
    let overflow: u32 = overflow.parse().expect("a width");
    assert!(overflow <= width, "the page is {overflow} wide and the window {width}");
}

/// A headless Chromium process with a single tab.
struct Browser {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    dir: PathBuf,
    session: Option<String>,
    last_request_id: u64,
    /// Console messages and exceptions received so far.
    console_messages: Vec<String>,
    loaded: bool,
}

impl Browser {
    fn start() -> Browser {
        let dir = std::env::temp_dir().join(format!("squall-browser-{}", std::process::id()));
        std::fs::create_dir(&dir).expect("profile directory can be created");
        let mut child = Command::new("sh")
            .args(["-c", LAUNCH_SCRIPT, "sh"])
            .args(OPTIONS)
            .arg(format!("--user-data-dir={}", dir.display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("sh is installed");
        let stdin = child.stdin.take().expect("stream is piped");
        let stdout = BufReader::new(child.stdout.take().expect("stream is piped"));
        let (session, console_messages) = (None, Vec::new());
        let mut browser = Browser {
            child,
            stdin,
            stdout,
            dir,
            session,
            last_request_id: 0,
            console_messages,
            loaded: false,
        };
        let target = browser.send_request("Target.createTarget", json!({"url": "about:blank"}));
        let id = target["targetId"].as_str().expect("a target has an id");
        let session =
            browser.send_request("Target.attachToTarget", json!({"targetId": id, "flatten": true}));
        browser.session = session["sessionId"].as_str().map(str::to_string);
        for domain in ["Page", "Runtime", "Log"] {
            browser.send_request(&format!("{domain}.enable"), json!({}));
        }
        browser
    }

    /// Sends a DevTools request and waits for the response, recording any events that arrive first.
    fn send_request(&mut self, method: &str, params: Value) -> Value {
        self.last_request_id += 1;
        let mut message = json!({"id": self.last_request_id, "method": method, "params": params});
        if let Some(session) = &self.session {
            message["sessionId"] = session.as_str().into();
        }
        write!(self.stdin, "{message}\0")
            .and_then(|()| self.stdin.flush())
            .expect("write to chromium");
        loop {
            let response = self.read_message();
            if response["id"] == self.last_request_id {
                assert!(response["error"].is_null(), "{method}: {}", response["error"]);
                return response["result"].clone();
            }
        }
    }

    fn read_message(&mut self) -> Value {
        let mut bytes = Vec::new();
        self.stdout.read_until(0, &mut bytes).expect("read from chromium");
        assert!(bytes.pop().is_some(), "chromium has ended: is it installed?");
        let message: Value = serde_json::from_slice(&bytes).expect("valid JSON");
        match message["method"].as_str() {
            Some("Runtime.consoleAPICalled" | "Runtime.exceptionThrown" | "Log.entryAdded") => {
                self.console_messages.push(message["params"].to_string());
            }
            Some("Page.loadEventFired") => self.loaded = true,
            _ => {}
        }
        message
    }

    fn set_viewport(&mut self, (width, height): (u32, u32), dark: bool) {
        let size = json!({
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600,
        });
        self.send_request("Emulation.setDeviceMetricsOverride", size);
        let scheme = if dark { "dark" } else { "light" };
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.send_request("Emulation.setEmulatedMedia", features);
    }

    fn open(&mut self, page: &Path) {
        self.send_request("Page.navigate", json!({"url": format!("file://{}", page.display())}));
        while !self.loaded {
            self.read_message();
        }
    }

    /// Evaluates a JavaScript expression and returns its string value.
    fn evaluate(&mut self, expression: &str) -> String {
        let params = json!({"expression": expression, "returnByValue": true});
        let response = self.send_request("Runtime.evaluate", params);
        assert!(response["exceptionDetails"].is_null(), "{expression}: {response}");
        response["result"]["value"].as_str().unwrap_or_default().to_string()
    }

    /// Clicks the centre of an element.
    fn click(&mut self, element: &str) {
        self.evaluate(&format!("{element}.scrollIntoView({{ block: 'center' }})"));
        let centre = format!(
            "(() => {{ const box = {element}.getBoundingClientRect(); \
             return `${{box.x + box.width / 2}} ${{box.y + box.height / 2}}`; }})()"
        );
        let centre = self.evaluate(&centre);
        let (x, y) = centre.split_once(' ').expect("two numbers");
        let (x, y): (f64, f64) = (x.parse().expect("a number"), y.parse().expect("a number"));
        for kind in ["mousePressed", "mouseReleased"] {
            let event = json!({"type": kind, "x": x, "y": y, "button": "left", "clickCount": 1});
            self.send_request("Input.dispatchMouseEvent", event);
        }
    }

    fn press_key(&mut self, key: &str) {
        for kind in ["keyDown", "keyUp"] {
            self.send_request(
                "Input.dispatchKeyEvent",
                json!({"type": kind, "key": key, "text": key}),
            );
        }
    }

    /// Saves a screenshot of the whole page as a PNG file.
    fn save_screenshot(&mut self, path: &str) {
        self.evaluate("window.scrollTo(0, 0)");
        let params = json!({"format": "png", "captureBeyondViewport": true});
        let screenshot = self.send_request("Page.captureScreenshot", params);
        let bytes = decode_base64(screenshot["data"].as_str().expect("base64 image data"));
        std::fs::write(path, bytes).expect("screenshot file is writable");
    }

    /// Closes the browser and returns its console messages.
    fn close(mut self) -> Vec<String> {
        self.session = None;
        self.send_request("Browser.close", json!({}));
        self.child.wait().expect("chromium exits");
        std::fs::remove_dir_all(&self.dir).expect("cleanup succeeds");
        self.console_messages
    }
}

fn decode_base64(text: &str) -> Vec<u8> {
    let value = |byte: u8| match byte {
        b'A'..=b'Z' => Some(byte - b'A'),
        b'a'..=b'z' => Some(byte - b'a' + 26),
        b'0'..=b'9' => Some(byte - b'0' + 52),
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
