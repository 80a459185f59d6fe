//! The commands that people type, one file each.

pub mod alone;
pub mod apply;
pub mod backup;
pub mod check;
pub mod claims;
pub mod clean;
pub mod clear;
pub mod compact;
pub mod completions;
pub mod copies;
pub mod doctor;
pub mod drill;
pub mod init;
pub mod init_node;
pub mod maintenance;
pub mod metrics;
pub mod r#move;
pub mod notify;
mod older_data;
pub mod peer;
pub mod plan;
pub mod raft;
pub mod readdress;
pub mod refresh;
pub mod remove;
pub mod render;
pub mod replace;
pub mod restore;
pub mod rotate;
mod snap_file;
pub mod snapshots;
pub mod split_brain;
pub mod status;
pub mod timeline;
pub mod verify;

#[cfg(test)]
#[path = "../../tests/explore/mod.rs"]
mod explore;
mod joining;
mod pair;
mod serving;
mod until_both;

use std::io::{self, IsTerminal as _};

/// Asks a question unless `yes` was given. Fails if the answer is not yes or there is no terminal; `otherwise` then
/// says what was left undone.
fn confirmed(yes: bool, question: &str, otherwise: &str) -> Result<(), String> {
    let agrees = |typed: String| matches!(typed.as_str(), "y" | "Y" | "yes");
    match yes || answer(&format!("{question} [y/N] ")).map(agrees)? {
        true => Ok(()),
        false => Err(format!("not confirmed; {otherwise}")),
    }
}

/// Asks the operator to confirm by typing a name, which cannot happen by accident. Fails if the name differs or there
/// is no terminal.
fn typed(question: &str, name: &str) -> Result<(), String> {
    match answer(question)? == name {
        true => Ok(()),
        false => Err("not confirmed; nothing was done".into()),
    }
}

fn answer(question: &str) -> Result<String, String> {
    if !io::stdin().is_terminal() {
        return Err("cannot ask for confirmation; pass --yes".into());
    }
    out!("{question}");
    let mut typed = String::new();
    io::stdin()
        .read_line(&mut typed)
        .map_err(|error| error.to_string())?;
    Ok(typed.trim().to_owned())
}
