//! The check settings that an exported run stores in the first entry of its history.

use super::{Datum, FormatError};

/// The name of the field that holds the settings. Jepsen, Knossos and Elle ignore unknown fields.
pub(super) const SETTINGS_FIELD: &str = "squall/check";

/// Defaults for the options of `squall check`, stored in a history. In a history with these
/// settings, a read of nil means that the value was absent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckSettings {
    /// The default for `--model`.
    pub model: Option<String>,
    /// The default for `--level`.
    pub level: Option<String>,
    /// The default for `--initial`.
    pub initial: Option<Datum>,
    /// The default for `--budget`.
    pub budget: Option<u64>,
    /// The `:index` from which reads must agree in a convergence check. Reads invoked earlier may
    /// differ.
    pub settled: Option<u64>,
}

impl CheckSettings {
    pub(super) fn to_datum(&self) -> Datum {
        let fields = [
            ("model", self.model.clone().map(Datum::Word)),
            ("level", self.level.clone().map(Datum::Word)),
            ("initial", self.initial.clone()),
            ("budget", self.budget.map(|steps| Datum::from(steps.min(i64::MAX as u64)))),
            ("settled", self.settled.map(Datum::from)),
        ];
        let pair = |(name, value): (&str, Option<Datum>)| Some((Datum::Word(name.into()), value?));
        Datum::Map(fields.into_iter().filter_map(pair).collect())
    }

    pub(super) fn parse(datum: &Datum, line: u64) -> Result<CheckSettings, FormatError> {
        let error = |problem: String| FormatError::in_field(line, SETTINGS_FIELD, problem);
        let Datum::Map(pairs) = datum else {
            return Err(error(format!("expected a map such as {{:model :kv}}, found {datum}")));
        };
        let mut settings = CheckSettings::default();
        for (name, value) in pairs {
            let expected = |what| error(format!("expected {what} for {name}, found {value}"));
            let text = || value.text().map(str::to_owned).ok_or_else(|| expected("a name"));
            let number = || value.number().ok_or_else(|| expected("a whole number"));
            match name.text() {
                Some("model") => settings.model = Some(text()?),
                Some("level") => settings.level = Some(text()?),
                Some("initial") => settings.initial = Some(value.clone()),
                Some("budget") => settings.budget = Some(number()?),
                Some("settled") => settings.settled = Some(number()?),
                _ => {
                    let known = "model, level, initial, budget, settled";
                    return Err(error(format!("unknown setting {name}; expected one of {known}")));
                }
            }
        }
        Ok(settings)
    }
}
