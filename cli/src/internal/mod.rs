//! Keeps people from the commands that are meant for units and for the peer: those refuse when they are typed, and are
//! not offered.

mod caller;
pub mod offers;
mod table;
#[cfg(test)]
mod tests;

use std::ffi::OsString;

pub use caller::Caller;
use table::COMMANDS;

/// Why the command line must not be run for this caller. `words` are those behind the program's name.
///
/// They are judged before clap reads them, so that `failover hatwo` gets the refusal and not the usage.
pub fn find_refusal(words: &[OsString], caller: impl FnOnce() -> Caller) -> Option<String> {
    let command = COMMANDS.iter().find(|command| command.begins(words))?;
    if asks_for_help(words) || caller().is_at(command.place) {
        return None;
    }
    Some(format!(
        "`two-node-ha {}` is not meant to be typed: it {}. Nothing was done.\n{}",
        command.words, command.job, command.instead
    ))
}

fn asks_for_help(words: &[OsString]) -> bool {
    let mut options = words.iter().take_while(|word| *word != "--");
    options.any(|word| word == "--help" || word == "-h")
}
