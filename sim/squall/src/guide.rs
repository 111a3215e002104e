//! The user guide, with one page per topic. `squall help guide` prints the same pages in a
//! terminal.

/// Generates link definitions that point to the guide's rustdoc modules. They are placed before
/// each page and override the page's own file links, because Markdown uses the first definition.
#[cfg(any(doc, doctest))]
macro_rules! links {
    ($($name:ident $file:literal $(+ $more:ident)?)*) => {
        concat!($("[", $file, "]: crate::guide::", stringify!($name), "\n"),*)
    };
}

/// Includes the source of the example service in the guide page about async tasks.
#[cfg(any(doc, doctest))]
macro_rules! service {
    () => {
        concat!("```ignore\n", include_str!("../guide/service.rs"), "```\n")
    };
}

/// Declares a module for each page. Only rustdoc reads the pages, so that an edit to one recompiles
/// neither this crate nor the protocols that depend on it.
macro_rules! modules {
    ($links:tt $($name:ident $file:literal $(+ $more:ident)?)*) => {
        $(
            #[cfg_attr(
                any(doc, doctest),
                doc = links! $links,
                doc = "",
                doc = include_str!(concat!("../guide/", $file, ".md"))
                $(, doc = $more!())?
            )]
            #[cfg_attr(not(any(doc, doctest)), doc = "A page of the guide.")]
            #[allow(rustdoc::invalid_rust_codeblocks, reason = "a page shows parts of a file too")]
            pub mod $name {}
        )*
    };
}

macro_rules! pages {
    ($($list:tt)*) => { modules! { { $($list)* } $($list)* } };
}

pages! {
    first_protocol "first-protocol"
    services "services"
    running "running"
    scenarios "scenarios"
    faults "faults"
    sweeping "sweeping"
    strategies "strategies"
    exhaustive "exhaustive"
    ci "ci"
    shrinking "shrinking"
    replay "replay"
    histories "histories"
    exit_codes "exit-codes"
    catalogue "catalogue"
    protocols "protocols"
    time_and_disk "time-and-disk"
    checks "checks"
    vacuity "vacuity"
    failures "failures"
    debugging "debugging"
    determinism "determinism"
    tasks "tasks" + service
    hosting "hosting"
    programs "programs"
    servers "servers"
    workloads "workloads"
    linux "linux"
    maelstrom "maelstrom"
    coming_from "coming-from"
    upgrading "upgrading"
    limits "limits"
    glossary "glossary"
}
