//! Removes the values that logins have captured from a recording that is meant to be shared.

use super::Recording;
use squall_engine::logs::LogStore;
use squall_explore::annex::Annex;
use squall_explore::captured_values::CapturedValues;

impl Recording {
    /// Hides the captured values in all texts. Returns them, for other texts about the same run.
    /// This must precede [`Recording::shorten_names`], which discards the list of values.
    #[doc(hidden)]
    pub fn hide_captured_values(&mut self) -> CapturedValues {
        let values = CapturedValues::new(&Annex::of(&self.outcome.stats));
        if values.is_empty() {
            return values;
        }
        values.hide_in_outcome(&mut self.outcome);
        self.texts.rewrite(&|text| values.hide(text));
        for record in &mut self.operations {
            record.operation = values.hide(&record.operation);
            record.answer = record.answer.as_deref().map(|answer| values.hide(answer));
            for raw in std::iter::once(&mut record.call).chain(&mut record.told) {
                let mut json = raw.value();
                values.hide_in_json(&mut json);
                *raw = json.into();
            }
        }
        let mut logs = LogStore::default();
        for event in self.events() {
            let mut records = self.logs.get(event.id);
            for record in &mut records {
                record.message = values.hide(&record.message);
            }
            logs.append(records);
        }
        self.logs = logs;
        (self.log_lines, self.story, self.folding) = Default::default();
        values
    }
}
