//! A recorded HTTP request with its response, from a HAR file or from a test in the simulation.

/// The extensions and the parts of media types that mark a static file.
const STATIC_EXTENSIONS: &str = "js mjs css map wasm webmanifest ico png jpg jpeg gif svg webp \
                                 avif woff woff2 ttf otf eot mp3 mp4 webm ogg wav";
const STATIC_TYPES: &str = "script text/css image/ font audio/ video/ wasm manifest";

#[derive(Clone, Debug, Default)]
pub struct Headers(Vec<(String, String)>);

impl Headers {
    pub fn add(&mut self, name: &str, value: &str) {
        self.0.push((name.to_string(), value.trim().to_string()));
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub fn list(&self, name: &str) -> impl Iterator<Item = &str> {
        self.iter().filter(move |(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.list(name).next()
    }

    /// Returns `Content-Type` in lower case and without its parameters, or an empty string.
    pub fn media_type(&self) -> String {
        let value = self.get("content-type").unwrap_or_default();
        value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
    }

    /// Returns the boundary of a multipart body.
    pub fn boundary(&self) -> Option<&str> {
        let (_, rest) = self.get("content-type")?.split_once("boundary=")?;
        Some(rest.split(';').next()?.trim_matches('"'))
    }
}

#[derive(Clone, Debug, Default)]
pub struct Exchange {
    /// The entry of `config.api` that has the exchange.
    pub source: String,
    /// The host of the URL, with its port if it has one.
    pub authority: String,
    pub method: String,
    pub target: String,
    pub headers: Headers,
    pub body: String,
    /// 0 without a response.
    pub status: u16,
    pub response_headers: Headers,
    /// The body of the response, or the messages of a stream. It is empty if it was not recorded.
    pub content: String,
}

impl Exchange {
    /// Returns `None` unless the URL is one of HTTP or of a WebSocket.
    pub fn new(method: &str, url: &str) -> Option<Exchange> {
        let (scheme, rest) = url.split('#').next()?.split_once("://")?;
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let is_method = !method.is_empty() && method.bytes().all(|byte| byte.is_ascii_alphabetic());
        (is_method && ["http", "https", "ws", "wss"].contains(&scheme)).then(|| Exchange {
            authority: authority.rsplit('@').next().unwrap_or_default().to_ascii_lowercase(),
            method: method.to_ascii_uppercase(),
            target: format!("/{}", target.strip_prefix('/').unwrap_or(target)),
            ..Exchange::default()
        })
    }

    pub fn host(&self) -> &str {
        let split = self.authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']'));
        split.map_or(&self.authority, |(host, _)| host)
    }

    pub fn path(&self) -> &str {
        self.target.split('?').next().unwrap_or_default()
    }

    /// Returns `Location`, if the response is a redirect.
    pub fn redirect(&self) -> Option<&str> {
        self.response_headers.get("location").filter(|_| (300..400).contains(&self.status))
    }

    /// Returns true for a WebSocket or a stream of server-sent events.
    pub fn is_stream(&self) -> bool {
        const EVENTS: &str = "text/event-stream";
        self.status == 101
            || self.headers.get("upgrade").is_some_and(|own| own.eq_ignore_ascii_case("websocket"))
            || self.headers.get("accept") == Some(EVENTS)
            || self.response_headers.media_type() == EVENTS
    }

    /// Returns true for a static file, a preflight and an aborted read.
    pub fn is_irrelevant(&self) -> bool {
        if self.is_stream() {
            return false;
        }
        let name = self.path().rsplit('/').next().unwrap_or_default();
        let extension = name.rsplit_once('.').map(|(_, extension)| extension.to_ascii_lowercase());
        let media_type = self.response_headers.media_type();
        let is_file = extension.is_some_and(|extension| {
            STATIC_EXTENSIONS.split(' ').any(|own| own == extension)
                || extension == "json" && self.response_headers.get("last-modified").is_some()
        });
        let is_static = is_file || STATIC_TYPES.split(' ').any(|own| media_type.contains(own));
        matches!(&*self.method, "OPTIONS" | "HEAD" | "CONNECT")
            || self.method == "GET" && (is_static || self.status == 0)
    }
}
