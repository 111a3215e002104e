//! The small files that requests upload. A file is an argument whose value is a `data:` URL.

use super::{ScalarKind, Shape};
use crate::programs::Argument;
use base64::prelude::{BASE64_STANDARD, Engine};
use percent_encoding::percent_decode_str;

// Images of 64 by 64 pixels in one colour.
const PNG: &str = "\
    iVBORw0KGgoAAAANSUhEUgAAAEAAAABACAIAAAAlC+aJAAAAUUlEQVR42u3PMQ0AMAgAMJglPOEJt1PBQdI6aFZPXPbi\
    OAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAYF9H+4BAbLr7LkfAAAAAElFTkSuQmCC";
const JPEG: &str = "\
    /9j/4AAQSkZJRgABAQAAAQABAAD/2wBDAP//////////////////////////////////////////////////////////\
    ////////////////////////////wAALCABAAEABAREA/8QAFQABAQAAAAAAAAAAAAAAAAAAAAH/xAAUEAEAAAAAAAAA\
    AAAAAAAAAAAA/9oACAEBAAA/AIAAAAAAAAAAAAAAAAAAAAA//9k=";
const GIF: &str = "\
    R0lGODdhQABAAIEAAF1dXQAAAAAAAAAAACwAAAAAQABAAEAIaQABCBxIsKDBgwgTKlzIsKHDhxAjSpxIsaLFixgzatzI\
    saPHjyBDihxJsqTJkyhTqlzJsqXLlzBjypxJs6bNmzhz6tzJs6fPn0CDCh1KtKjRo0iTKl3KtKnTp1CjSp1KtarVq1iz\
    agUQEAA7";

/// The content of a `data:` URL (RFC 2397).
pub struct DataUrl<'a> {
    pub media_type: &'a str,
    is_base64: bool,
    data: &'a str,
}

impl<'a> DataUrl<'a> {
    pub fn parse(text: &'a str) -> Option<DataUrl<'a>> {
        let (head, data) = text.strip_prefix("data:")?.split_once(',')?;
        let media_type = head.split(';').next().filter(|own| !own.is_empty());
        let is_base64 = head.ends_with(";base64");
        Some(DataUrl { media_type: media_type.unwrap_or("text/plain"), is_base64, data })
    }

    pub fn decode(&self) -> Option<Vec<u8>> {
        let bytes = Vec::from_iter(percent_decode_str(self.data));
        if self.is_base64 { BASE64_STANDARD.decode(bytes).ok() } else { Some(bytes) }
    }

    /// Returns the usual extension of a file of this type.
    pub fn extension(&self) -> &'a str {
        match self.media_type.rsplit(['/', '+']).next().unwrap_or_default() {
            "plain" => "txt",
            "jpeg" => "jpg",
            "markdown" => "md",
            other if other.bytes().all(|byte| byte.is_ascii_alphanumeric()) => other,
            _ => "bin",
        }
    }
}

/// Returns the argument of a small file with this media type.
pub fn generate_file(media_type: &str) -> Argument {
    let Shape::Scalar { generated, .. } = shape_of_file(media_type) else {
        unreachable!("a file is a scalar")
    };
    generated
}

/// Returns a file for `accepted`, a list of media types or ranges with commas. A type that has no
/// sample gets a text. If any type is accepted, the file is a text, with an image as alternative.
pub(super) fn shape_of_file(accepted: &str) -> Shape {
    let types = accepted.split(',').map(|own| own.split(';').next().unwrap_or_default().trim());
    let types = Vec::from_iter(types);
    let to_url = |media_type: &str, data: &str| format!("data:{media_type};base64,{data}");
    let image = types.iter().find_map(|media_type| match *media_type {
        "image/png" | "image/*" => Some(to_url("image/png", PNG)),
        "image/jpeg" | "image/jpg" => Some(to_url("image/jpeg", JPEG)),
        "image/gif" => Some(to_url("image/gif", GIF)),
        _ => None,
    });
    let mut alternatives = Vec::new();
    let generated = match (image, types[0]) {
        (Some(image), _) => Argument::Choice(vec![image.into()]),
        (None, any) if any.is_empty() || any.contains(['*', '{']) || any == super::BINARY => {
            alternatives.push(to_url("image/png", PNG).into());
            Argument::Text("data:text/plain,s{letters}".to_string())
        }
        (None, json) if json.ends_with("json") => {
            Argument::Choice(vec![format!("data:{json},{{}}").into()])
        }
        (None, other) => Argument::Text(format!("data:{other},s{{letters}}")),
    };
    Shape::Scalar { example: None, generated, alternatives, kind: ScalarKind::File }
}
