//! Leaves out the recorded reads of request logs and statistics, which no two runs share.

use super::words::is_one_of;
use crate::derive::calls::TrialCaller;
use crate::derive::trial::ApiTrial;
use crate::derive::vocabulary::LOG_WORDS;
use crate::run::caller::SESSION;
use squall_engine::units::Span;

/// How long a service may buffer its log.
const FLUSH: Span = Span::secs(10);

impl ApiTrial<'_> {
    /// Omits each read that is named like a log, and that keeps changing without writes.
    pub(in crate::derive) fn omit_logs(&mut self, caller: &mut TrialCaller<'_>) {
        let mut logs = Vec::new();
        for (name, read) in self.progress.working.iter().filter(|(_, own)| own.is_get()) {
            let path = read.line().split('?').next().unwrap_or_default();
            let is_named = path.split('/').any(|segment| is_one_of(segment, LOG_WORDS));
            if !is_named || !self.is_recorded(name) || self.progress.is_needed(name) {
                continue;
            }
            let mut latest = self.call(caller, read);
            let has_changed = |_| {
                // A log may omit the requests of an administrator, but not the login.
                _ = self.log_in(caller, false);
                caller.wait(FLUSH);
                let next = caller.send_with(read, &latest.args, SESSION);
                // A page always has a new token, but its texts can stay the same.
                let is_page = self.replayed.as_ref().is_some_and(|own| own.is_page(name));
                let earlier = std::mem::replace(&mut latest, next).body;
                if is_page {
                    earlier["text"] != latest.body["text"]
                } else {
                    earlier != latest.body
                }
            };
            logs.extend([(); 2].into_iter().all(has_changed).then(|| name.clone()));
        }
        for name in logs {
            self.progress.omit(&name, "changes without any write, as a log does");
        }
    }
}
