//! The `[config]` table of an alerting scenario. Keys that also exist in Prometheus or Alertmanager
//! use the upstream names and defaults (config/config.go and cmd/prometheus/main.go;
//! dispatch/route.go and cmd/alertmanager/main.go).

use squall::prelude::*;

/// The `[config]` of an alerting scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The condition that triggers the alert.
    pub rule: Rule,
    /// How long the condition must hold before the alert fires. Prometheus sets this per rule, with
    /// a default of 0s.
    pub r#for: Span,
    /// How often a target is scraped.
    pub scrape_interval: Span,
    /// How long a scrape may take.
    pub scrape_timeout: Span,
    /// How often rules are evaluated.
    pub evaluation_interval: Span,
    /// How often Prometheus resends a firing alert to the Alertmanagers.
    pub resend_delay: Span,
    /// If Prometheus was down for longer than this, pending alerts restart their `for` period.
    pub for_outage_tolerance: Span,
    /// The minimum time that an alert stays pending after Prometheus restarts. If `for` is shorter,
    /// the `for` period restarts instead.
    pub for_grace_period: Span,
    /// How long Alertmanager waits for more alerts before it sends the first notification.
    pub group_wait: Span,
    /// How often Alertmanager checks for changes to report after the first notification.
    pub group_interval: Span,
    /// How long Alertmanager waits before it repeats a notification for an unchanged alert.
    pub repeat_interval: Span,
    /// How long an Alertmanager delays a notification for each peer ahead of it in the member list.
    pub peer_timeout: Span,
    /// How long a target may be unreachable before service discovery removes it. 0s means never.
    pub forget_after: Span,
    /// How long a target stays healthy before it starts returning errors.
    pub healthy: SpanRange,
    /// How long a target returns errors before it recovers.
    pub broken: SpanRange,
    /// The deadline for notifying the pager that a target has failed or recovered. Defaults to the
    /// worst-case delay when nothing else fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page_within: Option<Span>,
    /// The planted bug to enable.
    pub bug: Bug,
}

/// The condition that triggers an alert.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    /// The target's metrics show that it is returning errors.
    #[default]
    Errors,
    /// The target cannot be scraped: `up == 0`.
    Down,
    /// The target cannot be scraped or has disappeared from service discovery (`absent`).
    DownOrAbsent,
}

impl Config {
    /// Returns the deadline for notifying the pager. The default is the worst case: one scrape, one
    /// missed evaluation, the `for` period, a second missed evaluation, and the wait for a group
    /// that was just flushed.
    pub(super) fn page_within(&self) -> Span {
        self.page_within.unwrap_or_else(|| {
            let detection_delay =
                self.scrape_interval + self.scrape_timeout + self.evaluation_interval * 2;
            let notification_delay = self.group_interval.max(self.group_wait) + self.peer_timeout;
            self.r#for + detection_delay + notification_delay
        })
    }

    /// Validates the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let spans = [
            ("scrape_interval", self.scrape_interval),
            ("evaluation_interval", self.evaluation_interval),
            ("group_interval", self.group_interval),
            ("healthy", self.healthy.low),
            ("broken", self.broken.low),
        ];
        if let Some((key, _)) = spans.iter().find(|(_, span)| *span == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        if self.scrape_timeout > self.scrape_interval {
            let message = "must not be longer than `scrape_interval`";
            return Err(ConfigError::new("scrape_timeout", message));
        }
        Ok(())
    }
}

impl Default for Config {
    fn default() -> Config {
        let minutes = |count: u64| Span::secs(count * 60);
        Config {
            rule: Rule::Errors,
            r#for: minutes(5),
            scrape_interval: minutes(1),
            scrape_timeout: Span::secs(10),
            evaluation_interval: minutes(1),
            resend_delay: minutes(1),
            for_outage_tolerance: minutes(60),
            for_grace_period: minutes(10),
            group_wait: Span::secs(30),
            group_interval: minutes(5),
            repeat_interval: minutes(4 * 60),
            peer_timeout: Span::secs(15),
            forget_after: Span::ZERO,
            healthy: SpanRange::new(minutes(10), minutes(40)),
            broken: SpanRange::new(minutes(1), minutes(30)),
            page_within: None,
            bug: Bug::None,
        }
    }
}

/// A planted bug that reproduces a past Prometheus defect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// A restart resets how long an alert has been pending, regardless of `for`. Prometheus issue
    /// 422, fixed in 2.4.
    RestartResetsFor,
    /// A target's last samples stay valid for five minutes even if later scrapes fail, as in
    /// Prometheus before 2.0.
    NoStalenessMarkers,
}
