//! The interactive terminal replay: key handling, navigation, screen state and rendering.

pub(crate) mod background;
pub(crate) mod browser;
pub(crate) mod experiment_pane;
pub(crate) mod frame;
pub(crate) mod inspector;
pub(crate) mod key_notation;
pub(crate) mod keys;
pub(crate) mod lane_groups;
pub(crate) mod log_pane;
pub(crate) mod navigation;
pub(crate) mod query;
pub(crate) mod rows;
pub(crate) mod session;
pub(crate) mod terminal;
pub(crate) mod view;
