//! The shape of a call: its statement, command or route without arguments. Unlike the index of a
//! call, its shape does not depend on what has been prepared, or on other traffic.

use super::traffic::{ACK, CONTROL, Call, REJECT};
use super::{Delivery, hash, sql};

/// The length from which the rest of a shape is replaced by a hash.
const CHARS_MAX: usize = 100;
/// The Redis commands whose first argument says what they do.
const SCRIPTS: [&str; 3] = ["EVAL", "EVALSHA", "FCALL"];
/// The verbs of the calls that only maintain a connection.
const UPKEEP: [&str; 11] = [
    CONTROL, "STARTUP", "PREPARE", "CLOSE", "PING", "RESET", "USE", "QUIT", "HELLO", "AUTH",
    "CLIENT",
];

/// The common Redis commands that only read their first argument.
const REDIS_READS: &str = "GET MGET EXISTS TTL PTTL TYPE STRLEN HGET HMGET HGETALL HEXISTS HLEN \
    HKEYS LLEN LRANGE LINDEX SCARD SISMEMBER SMEMBERS ZCARD ZCOUNT ZSCORE ZRANGE ZRANGEBYSCORE";

/// The paths of gRPC's health checks, and of the renewals of leases in etcd and Consul.
const KEEPALIVES: [&str; 3] =
    ["/grpc.health.v1.Health/", "/etcdserverpb.Lease/LeaseKeepAlive", "/v1/session/renew/"];

impl Call {
    pub(crate) fn is_sql(&self) -> bool {
        matches!(&*self.protocol, "postgres" | "mysql")
    }

    pub(crate) fn is_http(&self) -> bool {
        matches!(&*self.protocol, "http1" | "http2")
    }

    pub fn is_to_database(&self) -> bool {
        self.is_sql() || self.protocol == "redis"
    }

    pub fn is_to_broker(&self) -> bool {
        matches!(&*self.protocol, "nats" | "amqp")
    }

    /// Returns the topic of a message, if this call tells the broker to forget it.
    pub(crate) fn find_acknowledged(&self) -> Option<String> {
        if self.protocol == "redis" && self.verb == "XACK" {
            let stream = self.arguments.first()?.as_ref()?;
            return Some(String::from_utf8_lossy(&stream.bytes).into_owned());
        }
        (self.is_to_broker() && [ACK, REJECT].contains(&&*self.verb)).then(|| self.target.clone())
    }

    /// Returns true for a Redis command or an HTTP request that only reads.
    pub(crate) fn is_known_read(&self) -> bool {
        self.is_http() && ["GET", "HEAD"].contains(&self.verb.as_str())
            || self.protocol == "redis"
                && REDIS_READS.split_whitespace().any(|verb| verb == self.verb)
    }

    /// Returns this call after those that were pipelined ahead of it.
    pub(crate) fn with_preceding(&self) -> impl Iterator<Item = &Call> {
        self.preceding.iter().chain([self])
    }

    /// Returns true for a call that has no effect on data, such as a ping or a prepare.
    pub fn is_upkeep(&self) -> bool {
        self.with_preceding().all(|call| {
            UPKEEP.contains(&call.verb.as_str())
                || KEEPALIVES.iter().any(|path| call.target.starts_with(path))
                || call.is_sql() && ["", ";", "select ?"].contains(&&*call.own_shape())
        })
    }

    fn own_shape(&self) -> String {
        if self.is_sql() && !UPKEEP.contains(&self.verb.as_str()) {
            sql::remove_values(&self.statement)
        } else if self.is_http() {
            let path = self.target.split('?').next().unwrap_or_default();
            let segments = path.split('/').map(|text| if is_variable(text) { "*" } else { text });
            format!("{} {}", self.verb, Vec::from_iter(segments).join("/"))
        } else if self.is_to_broker() {
            format!("{} {}", self.verb, remove_ids(&self.target))
        } else if let (true, Some(Some(script))) =
            (SCRIPTS.contains(&self.verb.as_str()), self.arguments.first())
        {
            format!("{} {:x}", self.verb, hash(&String::from_utf8_lossy(&script.bytes)))
        } else {
            self.route()
        }
    }

    /// Returns a separate shape for each call of a pipeline.
    pub(crate) fn list_shapes(&self) -> impl Iterator<Item = String> {
        self.with_preceding().map(Call::own_shape)
    }

    pub fn shape(&self) -> String {
        let mut shapes = Vec::from_iter(self.list_shapes());
        shapes.dedup();
        let shape = shapes.join("; ");
        match shape.char_indices().nth(CHARS_MAX) {
            Some((end, _)) => format!("{} {:x}", &shape[..end], hash(&shape)),
            None => shape,
        }
    }
}

impl Delivery {
    pub(crate) fn shape(&self) -> String {
        format!("DELIVER {}", remove_ids(&self.topic))
    }
}

fn remove_ids(topic: &str) -> String {
    let parts = topic.split(['.', '/', ':']).map(|text| if is_variable(text) { "*" } else { text });
    Vec::from_iter(parts).join(".")
}

/// Returns true for a segment of a path that is likely an id, and not a version such as `v2`.
fn is_variable(segment: &str) -> bool {
    let is_version = segment.strip_prefix('v').is_some_and(|number| number.parse::<u8>().is_ok());
    segment.contains(char::is_numeric) && !is_version
}
