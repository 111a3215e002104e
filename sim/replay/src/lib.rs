//! Views of a recorded run: an interactive terminal viewer, an HTML report, and exports for other
//! tools.
//!
//! All views are computed from a [`Recording`]. No code in this crate depends on a specific
//! protocol, and only the terminal module interacts with the host.

mod causality;
mod compat;
mod event_store;
mod export;
mod findings;
mod frame;
mod html;
mod key_notation;
mod keys;
mod lane_groups;
mod navigation;
mod query;
mod read;
mod recording;
mod session;
mod status;
mod story;
mod string_pool;
mod terminal;
mod tracks;
mod validate;
mod view;
mod what_if;

pub use causality::{CausalCones, CausalOrder};
pub use export::{Format, export};
pub use findings::{FailureRate, FailureRateJump, Findings, Necessity, RemovalTrial, StoryStep};
pub use frame::{
    ColorDepth, MIN_SCREEN_SIZE, Theme, abbreviate_name, frame_to_svg, frame_to_text,
    is_small_screen, render_frame,
};
pub use html::render_html;
pub use key_notation::parse_keys;
pub use keys::{Key, KeyOutcome, handle_key, help_lines};
pub use query::{Query, QueryError};
pub use read::{ReadError, read_trace};
pub use recording::{Lane, Recording, RecordingBuilder};
pub use session::Session;
pub use status::NodeStatus;
pub use story::build_story;
pub use terminal::{ViewerOptions, restore_terminal, run_viewer, terminal_width};
pub use view::{CausalFilter, DiffBase, LaneGrouping, Panel, Prompt, ScreenExport, View};
pub use what_if::{Runner, SavedPlan, WhatIfChange, WhatIfRun};

#[doc(hidden)]
pub use crate::compat::root::*;
