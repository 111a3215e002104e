//! The user guide, with one page per topic. `squall help guide` prints the same pages in a
//! terminal.

/// Generates link definitions that point to the guide's rustdoc modules. They are placed before
/// each page and override the page's own file links, because Markdown uses the first definition.
#[cfg(any(doc, doctest))]
macro_rules! links {
    ($($name:ident $file:literal)*) => {
        concat!($("[", $file, "]: crate::guide::", stringify!($name), "\n"),*)
    };
}

/// Declares a module for each page. Only rustdoc reads the pages, so that an edit to one recompiles
/// neither this crate nor the protocols that depend on it.
macro_rules! modules {
    ($links:tt $($name:ident $file:literal $(+ $source:literal)? [$($old:ident)*])*) => {
        $(
            #[cfg_attr(
                any(doc, doctest),
                doc = links! $links,
                doc = include_str!("anchors.txt"),
                doc = "",
                doc = include_str!(concat!($file, ".md"))
                $(, doc = concat!("```ignore\n", include_str!($source), "```\n"))?
            )]
            #[cfg_attr(not(any(doc, doctest)), doc = "A page of the guide.")]
            #[allow(rustdoc::invalid_rust_codeblocks, reason = "a page shows parts of a file too")]
            pub mod $name {}
            $(
                #[doc(hidden)]
                pub mod $old {}
            )*
        )*
    };
}

macro_rules! pages {
    ($($topic:literal {$(
        $name:ident $file:literal $(+ $source:literal)? $((formerly $($old:ident)+))?:
            $about:literal
    )*})*) => {
        modules! { { $($($name $file)*)* } $($($name $file $(+ $source)? [$($($old)+)?])*)* }
    };
}

#[path = "../guide/pages.rs"]
mod pages;

pub use pages::*;
