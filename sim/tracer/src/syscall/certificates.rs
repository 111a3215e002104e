//! Detects PEM certificates that programs read, and reports when each becomes valid (RFC 5280).

use super::{Context, Fd};
use crate::ipc::Warning;
use crate::node::{File, RegularFile};
use crate::ptrace::Failure;
use crate::storage::OpenFile;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::ops::Range;

/// Only files of these sizes are searched. The range covers a certificate chain with its key.
pub(crate) const FILE_SIZES: Range<i64> = 256..1 << 15;
const BEGIN: &[u8] = b"-----BEGIN CERTIFICATE-----";

const SEQUENCE: u8 = 0x30;
const UTC_TIME: u8 = 0x17;
const EXTENSIONS: u8 = 0xa3;
/// The tags of `dNSName` and `iPAddress`.
const HOST_NAMES: [u8; 2] = [0x82, 0x87];
const KEY_USAGE: &[u8] = &[0x55, 0x1d, 15];
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 0x1d, 17];
const KEY_CERT_SIGN: u8 = 4;

/// Searches a file for certificates. This happens just before the program reads the file, so that
/// inotify merges the two accesses into one event.
pub(super) fn scan(cx: &mut Context<'_>, fd: Fd, file: RegularFile) -> Result<(), Failure> {
    let scanned = File::Regular(RegularFile { may_be_pem: false, ..file });
    cx.node.process_mut(cx.pid).files.insert(fd, scanned);
    let (copy, mut text) = (cx.copy(fd)?, vec![0; FILE_SIZES.end as usize]);
    let size = rustix::io::pread(&copy, &mut text[..], 0).unwrap_or(0);
    let parse = |start: usize| {
        let body = text[start + BEGIN.len()..size].iter().take_while(|byte| **byte != b'-');
        let body: Vec<u8> = body.copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
        parse_not_before(&STANDARD.decode(body).ok()?)
    };
    let starts = memchr::memmem::find_iter(&text[..size], BEGIN);
    if let Some(not_before) = starts.filter_map(parse).max()
        && let Ok(path) = OpenFile::new(copy).and_then(|file| file.path())
    {
        let path = String::from_utf8_lossy(&path).into_owned();
        cx.node.warn(Warning::Certificate { path, not_before });
    }
    Ok(())
}

/// Returns the tag and the contents of each DER element, up to the first malformed one.
fn elements(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (tag, length, rest) = match bytes {
            [tag, length @ 0..=0x7f, rest @ ..] | [tag, 0x81, length, rest @ ..] => {
                (*tag, u16::from(*length), rest)
            }
            [tag, 0x82, high, low, rest @ ..] => (*tag, u16::from_be_bytes([*high, *low]), rest),
            _ => return None,
        };
        let (contents, rest) = rest.split_at_checked(length.into())?;
        bytes = rest;
        Some((tag, contents))
    })
}

fn first_contents(bytes: &[u8]) -> Option<&[u8]> {
    Some(elements(bytes).next()?.1)
}

fn find_extension<'c>(fields: &'c [u8], id: &[u8]) -> Option<&'c [u8]> {
    let (_, list) = elements(fields).find(|(tag, _)| *tag == EXTENSIONS)?;
    let mut extensions = elements(first_contents(list)?);
    let (_, extension) = extensions.find(|(_, it)| first_contents(it) == Some(id))?;
    first_contents(elements(extension).last()?.1)
}

/// Returns `notBefore` as `YYYYMMDDhhmmss`. Ignores a CA certificate that names no host, because a
/// program loads all roots of a trust store whether or not it uses them.
fn parse_not_before(certificate: &[u8]) -> Option<i64> {
    let fields = first_contents(first_contents(certificate)?)?;
    let usage = find_extension(fields, KEY_USAGE).and_then(|bits| bits.get(1));
    let mut names = elements(find_extension(fields, SUBJECT_ALT_NAME).unwrap_or_default());
    if usage.is_some_and(|bits| bits & KEY_CERT_SIGN != 0)
        && !names.any(|(tag, _)| HOST_NAMES.contains(&tag))
    {
        return None;
    }
    // The signature algorithm and the issuer precede the validity.
    let (_, validity) = elements(fields).filter(|(tag, _)| *tag == SEQUENCE).nth(2)?;
    let (tag, time) = elements(validity).next()?;
    let digits = std::str::from_utf8(time).ok()?.strip_suffix('Z')?;
    let century = match tag {
        UTC_TIME if digits < "50" => "20",
        UTC_TIME => "19",
        _ => "",
    };
    format!("{century}{digits}").parse().ok()
}
