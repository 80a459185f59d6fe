//! Random bytes from the kernel, for keys.

use std::fs::File;
use std::io::{self, Read as _};

pub fn draw<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    File::open("/dev/random")?.read_exact(&mut bytes)?;
    Ok(bytes)
}
