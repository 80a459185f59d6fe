//! Takes what is hidden out of clap's suggestions and completions, which would offer it.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, Error};

use super::table::TO_MOVE;

/// Mends the error about `words`, those behind the program's name.
pub fn mend_suggestions(mut error: Error, line: &Command, words: &[OsString]) -> Error {
    let command = words.iter().fold(line, |command, word| {
        command.find_subcommand(word).unwrap_or(command)
    });
    if command.get_name() == line.get_name() && means_failover(&error) {
        error.remove(ContextKind::SuggestedSubcommand);
        let tips = ContextValue::StyledStrs(vec![TO_MOVE.into()]);
        error.insert(ContextKind::Suggested, tips);
    }
    if let Some(ContextValue::Strings(mut names)) = error.remove(ContextKind::SuggestedSubcommand) {
        let is_hidden = |name: &str| {
            let found = command.find_subcommand(name);
            found.is_some_and(Command::is_hide_set)
        };
        names.retain(|name| !is_hidden(name));
        if !names.is_empty() {
            error.insert(
                ContextKind::SuggestedSubcommand,
                ContextValue::Strings(names),
            );
        }
    }
    if let Some(ContextValue::String(option)) = error.get(ContextKind::SuggestedArg) {
        let mut hidden = command.get_arguments().filter(|one| one.is_hide_set());
        if hidden.any(|one| one.get_long() == option.strip_prefix("--")) {
            error.remove(ContextKind::SuggestedArg);
        }
    }
    error
}

/// Whether the unknown command is another word for `failover`, or that word mistyped.
fn means_failover(error: &Error) -> bool {
    let is_synonym = matches!(
        error.get(ContextKind::InvalidSubcommand),
        Some(ContextValue::String(word)) if ["switchover", "takeover", "failback"].contains(&word.as_str())
    );
    // The best match is the last.
    let is_mistyped = matches!(
        error.get(ContextKind::SuggestedSubcommand),
        Some(ContextValue::Strings(names)) if names.last().is_some_and(|name| name == "failover")
    );
    is_synonym || is_mistyped
}

/// A copy with only what is shown. It has enough for completions, but not for parsing.
pub fn keep_shown(command: &Command) -> Command {
    // clap keeps only static names.
    let keep = |text: &str| &*text.to_owned().leak();
    let arguments = command.get_arguments().filter(|one| !one.is_hide_set());
    let inner = command.get_subcommands().filter(|one| !one.is_hide_set());
    let mut shown = Command::new(keep(command.get_name()))
        .args(arguments.cloned())
        .subcommands(inner.map(keep_shown));
    if let Some(about) = command.get_about() {
        shown = shown.about(about.clone());
    }
    if let Some(version) = command.get_version() {
        shown = shown.version(keep(version));
    }
    shown
}
