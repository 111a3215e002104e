//! Views of a recorded run: an interactive terminal viewer, an HTML report, and exports for other
//! tools.
//!
//! All views are computed from a [`Recording`]. No code in this crate depends on a specific
//! protocol, and only the terminal module interacts with the host.

#[doc(hidden)]
pub mod call_tree;
mod causality;
#[doc(hidden)]
pub mod comparison;
mod compat;
mod export;
mod findings;
mod html;
mod lane_labels;
mod recording;
mod story;
mod tui;
mod what_if;

pub use causality::{CausalCones, CausalOrder};
pub use export::{Format, export};
pub use findings::{FailureRate, FailureRateJump, Findings, Necessity, RemovalTrial, StoryStep};
pub use html::render_html;
pub use html::service_map::CalledService;
pub use html::sweep_index::{GroupReport, render_sweep_index};
#[doc(hidden)]
pub use html::sweep_index::{TestOverview, render_test_index};
pub use lane_labels::abbreviate_names;
pub use recording::read::{ReadError, read_trace};
pub use recording::status::NodeStatus;
pub use recording::{Lane, Recording, RecordingBuilder};
pub use story::build_story;
pub use tui::frame::{
    ColorDepth, MIN_SCREEN_SIZE, Theme, abbreviate_name, frame_to_svg, frame_to_text,
    is_small_screen, render_frame,
};
pub use tui::key_notation::parse_keys;
pub use tui::keys::{Key, KeyOutcome, handle_key, help_lines};
pub use tui::query::{Query, QueryError};
pub use tui::session::Session;
pub use tui::terminal::{ViewerOptions, restore_terminal, run_viewer, terminal_width};
pub use tui::view::{CausalFilter, DiffBase, LaneGrouping, Panel, Prompt, ScreenExport, View};
pub use what_if::{Runner, SavedPlan, WhatIfChange, WhatIfRun};

#[doc(hidden)]
pub use tui::{
    background::{Backend, LoadedRepro, Worker},
    browser::subcommand::PROGRESS_VARIABLE,
    browser::{Browser, sweep::SweepListing},
    terminal::{App, run_app},
};

#[doc(hidden)]
pub use crate::compat::root::*;
