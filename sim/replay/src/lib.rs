//! Views of a recorded run: an interactive terminal viewer, an HTML report, and exports for other
//! tools.
//!
//! All views are computed from a [`Recording`]. No code in this crate depends on a specific
//! protocol, and only the terminal module interacts with the host.

mod causality;
mod events;
mod export;
mod findings;
mod groups;
mod keys;
mod moves;
mod page;
mod picture;
mod query;
mod read;
mod recording;
mod session;
mod status;
mod story;
mod terminal;
mod texts;
mod tracks;
mod typed;
mod validate;
mod view;
mod what_if;

pub use causality::{Cone, Cones};
pub use export::{Format, export};
pub use findings::{Findings, Jump, Need, Part, Share, Told};
pub use keys::{Key, Reply, help, press};
pub use page::page;
pub use picture::{Depth, Look, SMALLEST, as_svg, as_text, is_small, picture, short_name};
pub use query::{Query, QueryError};
pub use read::{ReadError, read};
pub use recording::{Lane, Recording, Taker};
pub use session::Session;
pub use status::Status;
pub use story::story;
pub use terminal::{Options, columns, restore, show};
pub use typed::keys;
pub use view::{Asks, Base, Export, Group, Keep, Panel, View};
pub use what_if::{Change, Runner, Saved, Tried};
