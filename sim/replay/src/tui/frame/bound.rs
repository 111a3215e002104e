//! Renders the message and the chart of a violated bound.

use super::RenderContext;
use super::canvas::{Row, TextStyle, plain_span};
use crate::tui::view::Panel;
use ratatui::layout::Rect;
use squall_explore::bound_chart::BoundChart;
use squall_explore::text::wrap_words;

/// Returns the rows that explain a violated bound, or `None` if there is none or they do not fit.
pub(super) fn render_violated_bound(
    scene: &RenderContext<'_>,
    width: usize,
    height: usize,
) -> Option<Vec<Row>> {
    let recording = scene.recording;
    let chart = BoundChart::new(&recording.header.plan, &recording.outcome)?;
    let message = wrap_words(&recording.violation()?.sentence, width);
    let chart = chart.lines(width, height.saturating_sub(message.len()));
    if chart.is_empty() {
        return None;
    }
    let message = message.into_iter().map(|line| vec![(line, TextStyle::Violation)]);
    Some(message.chain(chart.into_iter().map(|line| vec![plain_span(line)])).collect())
}

/// In the wide layout, the properties panel is too narrow for the chart. While that panel is
/// selected, the chart takes the place of the history. Returns its title and rows.
pub(super) fn render_beside_properties(
    scene: &RenderContext<'_>,
    area: Rect,
) -> Option<(String, Vec<Row>)> {
    if scene.view.panel != Panel::Invariants {
        return None;
    }
    let rows = render_violated_bound(scene, area.width.into(), area.height.into())?;
    Some(("3 History  [violated bound; z shows more]".to_string(), rows))
}
