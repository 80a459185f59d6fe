//! The text queries of MariaDB's protocol, for a server without passwords.

use anyhow::{Result, ensure};
use std::io::{Read, Write};
use std::net::TcpStream;

const QUERY: u8 = 3;
/// Protocol 4.1, with its form of the password.
const CAPABILITIES: u32 = 0x8201;

pub struct Session(TcpStream);

impl Session {
    pub fn open(stream: TcpStream) -> Result<Self> {
        let mut session = Self(stream);
        session.receive()?;
        session.send(
            1,
            &[
                &CAPABILITIES.to_le_bytes()[..],
                &[0, 0, 0, 1, 8],
                &[0; 23],
                b"root\0\0",
            ]
            .concat(),
        )?;
        session.receive()?;
        Ok(session)
    }

    /// Returns the rows of a query with one short column, once it is committed.
    pub fn query(&mut self, sql: &str) -> Result<Vec<String>> {
        self.send(0, &[&[QUERY], sql.as_bytes()].concat())?;
        let mut rows = Vec::new();
        if self.receive()?.starts_with(&[0]) {
            return Ok(rows);
        }
        while !self.receive()?.starts_with(&[0xfe]) {}
        while let [0..=250, text @ ..] = &self.receive()?[..] {
            rows.push(String::from_utf8_lossy(text).into());
        }
        Ok(rows)
    }

    fn send(&mut self, number: u8, body: &[u8]) -> Result<()> {
        Ok(self
            .0
            .write_all(&[&body.len().to_le_bytes()[..3], &[number], body].concat())?)
    }

    fn receive(&mut self) -> Result<Vec<u8>> {
        let mut head = [0; 4];
        self.0.read_exact(&mut head)?;
        let mut body = vec![0; (u32::from_le_bytes(head) & 0xff_ffff) as usize];
        self.0.read_exact(&mut body)?;
        ensure!(!body.starts_with(&[0xff]), "{}", body.escape_ascii());
        Ok(body)
    }
}
