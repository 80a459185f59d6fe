//! The servers in which a clerk keeps its rows. Each answers only once a row is durable.

use super::{mariadb, postgres};
use crate::client::Lab;
use crate::cluster::Node;
use crate::net;
use anyhow::{Context, Result, ensure};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Sends a request, and returns the rows of its answer.
pub type Session = Box<dyn FnMut(&str) -> Result<Vec<String>>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Store {
    /// On this port.
    PostgreSql(u16),
    MariaDb,
    Redis,
    /// guest/applications/ledger
    Ledger,
}

impl Store {
    pub const SHOP: Self = Self::PostgreSql(5432);

    /// The thread has to be in the lab's network.
    pub fn open(self, node: Node) -> Result<Session> {
        let port = match self {
            Self::PostgreSql(port) => port,
            Self::MariaDb => 3306,
            Self::Redis => 6379,
            Self::Ledger => 7070,
        };
        let stream = TcpStream::connect_timeout(
            &format!("{}:{port}", node.address()).parse()?,
            Duration::from_secs(1),
        )?;
        stream.set_read_timeout(Some(Duration::from_secs(15)))?;
        Ok(match self {
            Self::PostgreSql(_) => {
                let mut session = postgres::Session::open(stream)?;
                Box::new(move |sql| session.query(sql))
            }
            Self::MariaDb => {
                let mut session = mariadb::Session::open(stream)?;
                Box::new(move |sql| session.query(sql))
            }
            Self::Redis => {
                Box::new(move |line| exchange_lines(&stream, &format!("{line}\r\nECHO ok\r\n")))
            }
            Self::Ledger => Box::new(move |line| exchange_lines(&stream, &format!("{line}\n"))),
        })
    }

    pub fn query(self, lab: &Lab, node: Node, request: &str) -> Result<Vec<String>> {
        net::inside(lab.status()?.supervisor, || self.open(node)?(request))
    }

    pub fn spell_insert(self, id: &str) -> String {
        match self {
            Self::PostgreSql(_) => format!("insert into sales values ('{id}')"),
            Self::MariaDb => format!("insert into shop.sales values ('{id}')"),
            Self::Redis => format!("RPUSH sales {id}"),
            Self::Ledger => id.into(),
        }
    }

    pub const fn spell_list(self) -> &'static str {
        match self {
            Self::PostgreSql(_) => "select id from sales",
            Self::MariaDb => "select id from shop.sales",
            Self::Redis => "LRANGE sales 0 -1",
            Self::Ledger => "?",
        }
    }
}

/// Returns the lines before `ok`.
fn exchange_lines(mut stream: &TcpStream, request: &str) -> Result<Vec<String>> {
    stream.write_all(request.as_bytes())?;
    let (mut lines, mut rows) = (BufReader::new(stream).lines(), Vec::new());
    loop {
        let line = lines.next().context("the server has hung up")??;
        ensure!(!line.starts_with('-'), "{line}");
        if line == "ok" {
            return Ok(rows);
        }
        rows.push(line);
    }
}
