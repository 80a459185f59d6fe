//! The lines of a standing connection: a number, a space, and a request, or the response to the request of that number.

use std::io::{self, BufRead, Read};
use std::sync::{Mutex, MutexGuard, PoisonError};

use two_node_ha_protocol::peer::LONGEST_LINE;

/// The empty request, to which an agent sends the empty response at once.
pub(super) const PING: &[u8] = b"";

pub(super) fn encode(number: u64, message: &[u8]) -> Vec<u8> {
    [format!("{number} ").as_bytes(), message, b"\n"].concat()
}

/// `None` at the end of the stream. A message that is too long is cut off, so that only its own request fails.
pub(super) fn read(stream: &mut impl BufRead) -> io::Result<Option<(u64, Vec<u8>)>> {
    let (mut number, mut message) = (Vec::new(), Vec::new());
    match stream.fill_buf()?.first() {
        None => return Ok(None),
        Some(first) if first.is_ascii_digit() => stream.take(21).read_until(b' ', &mut number)?,
        Some(_) => return Err(io::Error::other("a line has no number")),
    };
    let number = String::from_utf8_lossy(&number).trim_end().parse();
    let number = number.map_err(io::Error::other)?;
    stream.take(LONGEST_LINE).read_until(b'\n', &mut message)?;
    let is_whole = message.pop() == Some(b'\n') || stream.skip_until(b'\n')? > 0;
    Ok(is_whole.then_some((number, message)))
}

/// All that is locked at both ends is plain values.
pub(super) fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}
