//! The questions that a command asks before it changes something.

use std::io::{self, IsTerminal as _};

/// Asks a question unless `yes` was given. Fails if the answer is not yes or there is no terminal; `otherwise` then
/// says what was left undone.
pub fn confirmed(yes: bool, question: &str, otherwise: &str) -> Result<(), String> {
    let agrees = |typed: String| matches!(typed.as_str(), "y" | "Y" | "yes");
    match yes || answer(&format!("{question} [y/N] ")).map(agrees)? {
        true => Ok(()),
        false => Err(format!("not confirmed; {otherwise}")),
    }
}

/// Asks the operator to confirm by typing a name, which cannot happen by accident. Fails if the name differs or there
/// is no terminal.
pub fn typed(question: &str, name: &str) -> Result<(), String> {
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
