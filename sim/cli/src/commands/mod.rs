//! One module per subcommand, with its arguments. Code that several commands need belongs in
//! [`crate::ops`] or [`crate::output`].

pub(crate) mod bench;
pub(crate) mod check;
pub(crate) mod completions;
pub(crate) mod describe;
pub(crate) mod doctor;
pub(crate) mod exec;
pub(crate) mod explain;
pub(crate) mod export;
pub(crate) mod guide;
pub(crate) mod inspect;
pub(crate) mod list;
pub(crate) mod maelstrom;
pub(crate) mod man;
pub(crate) mod new;
pub(crate) mod pack;
pub(crate) mod replay;
pub(crate) mod report;
pub(crate) mod run;
pub(crate) mod schema;
pub(crate) mod shrink;
pub(crate) mod sweep;
pub(crate) mod verify;
pub(crate) mod worker;
