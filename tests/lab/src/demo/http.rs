//! The little of HTTP that speaks with the API servers of the nodes.

use crate::cluster::Node;
use anyhow::{Context, Result, bail};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Port of the API server.
const PORT: u16 = 6443;

const BROKE_OFF: &str = "the answer broke off";

/// Sends one request over a connection of its own and returns the body of a 2xx answer. The calling
/// thread has to be inside the lab's network.
///
/// # Errors
/// When the node cannot be reached, does not answer within `limit`, or answers anything but 2xx. The
/// outcome of a failed PUT is unknown.
pub fn request(
    node: Node,
    method: &str,
    path: &str,
    body: &str,
    limit: Duration,
) -> Result<String> {
    let address: SocketAddr = format!("{}:{PORT}", node.address())
        .parse()
        .context("make up the address")?;
    exchange(address, method, path, body, limit)
        .with_context(|| format!("{method} {path} on {node}"))
}

/// As [`request`], to any address in the lab's network.
pub fn exchange(
    address: SocketAddr,
    method: &str,
    path: &str,
    body: &str,
    limit: Duration,
) -> Result<String> {
    let mut stream = connect(address, limit)?;
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        address.ip(),
        body.len()
    );
    stream
        .write_all(request.as_bytes())
        .context("send the request")?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).context("read the answer")?;
    parse(&answer)
}

/// A connection that stays open between requests, which costs a node far less than a new one for each.
#[derive(Default)]
pub struct Kept(Option<TcpStream>);

impl Kept {
    /// As [`request`]. The answer has to name its length. After a failure, the next request connects again.
    pub fn put(&mut self, node: Node, path: &str, body: &str, limit: Duration) -> Result<String> {
        let mut stream = match self.0.take() {
            Some(stream) => stream,
            None => connect(format!("{}:{PORT}", node.address()).parse()?, limit)?,
        };
        let request = format!(
            "PUT {path} HTTP/1.1\r\nHost: {node}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream
            .write_all(request.as_bytes())
            .context("send the request")?;
        let (mut answer, mut more) = (Vec::new(), [0; 1024]);
        loop {
            let count = stream.read(&mut more).context("read the answer")?;
            answer.extend(&more[..count]);
            match parse(&answer) {
                Err(error) if count > 0 && error.to_string() == BROKE_OFF => {}
                parsed => return parsed.inspect(|_| self.0 = Some(stream)),
            }
        }
    }
}

/// Asks for an answer without an end, and returns its lines. One has to come within each `limit`.
pub fn lines(
    node: Node,
    path: &str,
    limit: Duration,
) -> Result<impl Iterator<Item = String> + use<>> {
    let mut stream = connect(format!("{}:{PORT}", node.address()).parse()?, limit)?;
    // HTTP/1.0 has no chunks.
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    let mut reader = std::io::BufReader::new(stream);
    let mut lines = std::iter::from_fn(move || {
        let mut line = String::new();
        std::io::BufRead::read_line(&mut reader, &mut line).ok()?;
        // A line that a power cut has ended is no line.
        Some(line.strip_suffix('\n')?.trim_end().to_owned())
    });
    let status = lines.next().unwrap_or_default();
    if !status.contains(" 200 ") {
        bail!("GET {path} on {node}: {status:?}");
    }
    Ok(lines.skip_while(|header| !header.is_empty()))
}

fn connect(address: SocketAddr, limit: Duration) -> Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, limit.min(Duration::from_secs(1)))
        .with_context(|| format!("connect to {address}"))?;
    stream.set_read_timeout(Some(limit))?;
    stream.set_write_timeout(Some(limit))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn parse(answer: &[u8]) -> Result<String> {
    let end = answer
        .windows(4)
        .position(|w| w == b"\r\n\r\n")
        .context(BROKE_OFF)?;
    let head = String::from_utf8_lossy(&answer[..end]).into_owned();
    let mut body = answer[end + 4..].to_vec();
    let mut lines = head.lines();
    let status = lines.next().unwrap_or_default();
    let header = |name: &str| {
        head.lines().skip(1).find_map(|line| {
            let (key, value) = line.split_once(':')?;
            key.eq_ignore_ascii_case(name)
                .then(|| value.trim().to_owned())
        })
    };
    if header("transfer-encoding").is_some_and(|v| v.eq_ignore_ascii_case("chunked")) {
        body = unchunk(&body)?;
    } else if let Some(length) = header("content-length") {
        let length: usize = length.parse().context("an odd Content-Length")?;
        if body.len() < length {
            bail!(BROKE_OFF);
        }
    }
    let body = String::from_utf8_lossy(&body).into_owned();
    let code = status
        .strip_prefix("HTTP/1.")
        .and_then(|rest| rest.split(' ').nth(1));
    if !code.is_some_and(|code| code.len() == 3 && code.starts_with('2')) {
        bail!("{status}: {}", body.trim());
    }
    Ok(body)
}

fn unchunk(mut data: &[u8]) -> Result<Vec<u8>> {
    let mut whole = Vec::new();
    loop {
        let end = data
            .windows(2)
            .position(|w| w == b"\r\n")
            .context(BROKE_OFF)?;
        let size = std::str::from_utf8(&data[..end])
            .ok()
            .and_then(|s| usize::from_str_radix(s.trim(), 16).ok());
        let size = size.context("an odd chunk")?;
        if size == 0 {
            return Ok(whole);
        }
        let chunk = data.get(end + 2..end + 2 + size).context(BROKE_OFF)?;
        whole.extend_from_slice(chunk);
        data = data.get(end + 2 + size + 2..).context(BROKE_OFF)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_that_broke_off_is_no_answer() {
        assert!(parse(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nabc").is_err());
        assert!(parse(b"HTTP/1.1 200 OK\r\nContent-Le").is_err());
        assert!(parse(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nabc").is_err());
        assert!(parse(b"").is_err());
    }

    #[test]
    fn whole_answers_are_read_with_and_without_chunks() {
        assert_eq!(
            parse(b"HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nabc").unwrap(),
            "abc"
        );
        let chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n";
        assert_eq!(parse(chunked).unwrap(), "abcde");
    }

    #[test]
    fn only_2xx_is_success() {
        for line in [
            "HTTP/1.1 503 Service Unavailable",
            "HTTP/1.1 302 Found",
            "HTTP/1.1",
            "2 2",
        ] {
            assert!(
                parse(format!("{line}\r\nContent-Length: 0\r\n\r\n").as_bytes()).is_err(),
                "{line}"
            );
        }
    }
}
