//! Adds the key that chooses a distribution or its datastore to a configuration's text, and leaves every other byte as it is.

use crate::distribution::Distribution;
use crate::parse::parse;
use crate::places::PATH;
use crate::schema::Host;

/// Returns the text with the key added. `None` if the result would be invalid, for example because the list of services
/// lacks the datastore's service.
#[must_use]
pub fn add_setting(text: &str, distribution: &Distribution) -> Option<String> {
    let end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let key = distribution.setting().1 + end;
    let body = text.trim_start_matches('\u{feff}');
    let mark = &text[..text.len() - body.len()];
    let mut lines: Vec<&str> = body.split_inclusive('\n').collect();
    if !body.ends_with('\n') {
        lines.push(end);
    }
    let is_header = |line: &&str| {
        let code = line.split('#').next().unwrap_or_default();
        code.split_whitespace().collect::<String>() == "[k8s]"
    };
    let whole = lines.concat();
    let candidates = match lines.iter().position(is_header) {
        Some(header) => {
            let next = header + if lines[header].ends_with('\n') { 1 } else { 2 };
            let (before, after) = lines.split_at(next);
            vec![format!("{}{key}{}", before.concat(), after.concat())]
        }
        // The second candidate is for a file that defines the table with dotted keys (`k8s.KEY = …`).
        None => vec![
            format!("{whole}{end}[k8s]{end}{key}"),
            format!("k8s.{key}{whole}"),
        ],
    };
    let is_right = |text: &String| {
        parse(text, PATH, Host::Any).is_ok_and(|config| config.k8s.distribution == distribution)
    };
    let found = candidates.into_iter().find(is_right)?;
    Some(format!("{mark}{found}"))
}
