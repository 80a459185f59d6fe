//! `backup.environment_file`, as it is written for systemd or for a shell. Nothing in it is expanded.

/// The line is not shown: it may have a key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("has a line, number {0}, that {1}")]
pub struct BadLine(pub usize, pub &'static str);

pub fn parse(bytes: &[u8]) -> Result<Vec<(String, String)>, BadLine> {
    let mut all = Vec::new();
    for (number, line) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
        let line = String::from_utf8_lossy(line);
        for part in line
            .split('\r')
            .map(|part| part.trim_start_matches('\u{feff}').trim())
        {
            if !part.is_empty() && !part.starts_with(['#', ';']) {
                all.push(parse_line(part).map_err(|why| BadLine(number, why))?);
            }
        }
    }
    Ok(all)
}

fn parse_line(line: &str) -> Result<(String, String), &'static str> {
    if line.contains(['\0', char::REPLACEMENT_CHARACTER]) {
        return Err("is not UTF-8");
    }
    let is_name = |name: &str| {
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    };
    let parts = line.strip_prefix("export ").unwrap_or(line).split_once('=');
    let (name, rest) = parts
        .map(|(name, rest)| (name.trim(), rest.trim()))
        .filter(|(name, _)| is_name(name))
        .ok_or("is not NAME=VALUE")?;
    let value = match rest.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            rest[1..]
                .split_once(quote)
                .filter(|(_, behind)| behind.is_empty() || behind.trim_start().starts_with('#'))
                .ok_or("does not end with its quote")?
                .0
        }
        Some('“' | '„' | '‘') => return Err("has typographic quotes"),
        _ => rest
            .split_once(" #")
            .map_or(rest, |(value, _)| value.trim_end()),
    };
    Ok((name.into(), value.into()))
}
