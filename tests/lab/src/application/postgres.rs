//! The simple queries of PostgreSQL's protocol, for a server that trusts its clients.

use anyhow::{Context, Result, bail};
use std::io::{Read, Write};
use std::net::TcpStream;

pub struct Session(TcpStream);

impl Session {
    pub fn open(stream: TcpStream) -> Result<Self> {
        let mut session = Self(stream);
        session.exchange(b"", "\0\x03\0\0user\0postgres\0")?;
        Ok(session)
    }

    /// Returns the rows of a query with one column, once it is committed.
    pub fn query(&mut self, sql: &str) -> Result<Vec<String>> {
        self.exchange(b"Q", sql)
    }

    fn exchange(&mut self, kind: &[u8], text: &str) -> Result<Vec<String>> {
        let length = u32::try_from(text.len() + 5)?.to_be_bytes();
        self.0
            .write_all(&[kind, &length, text.as_bytes(), b"\0"].concat())?;
        let mut rows = Vec::new();
        loop {
            let mut head = [0; 5];
            self.0.read_exact(&mut head)?;
            let [kind, length @ ..] = head;
            let mut body = vec![0; (u32::from_be_bytes(length) as usize).saturating_sub(4)];
            self.0.read_exact(&mut body)?;
            match kind {
                b'D' => rows
                    .push(String::from_utf8_lossy(body.get(6..).context("an empty row")?).into()),
                b'E' => bail!("{}", String::from_utf8_lossy(&body).replace('\0', " ")),
                b'Z' => return Ok(rows),
                _ => {}
            }
        }
    }
}
