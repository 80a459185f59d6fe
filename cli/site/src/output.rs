//! The output of the commands on standard output and standard error.
//!
//! Either may be closed: `two-node-ha check | head -1`, a full disk, a closed terminal. The macros of the standard
//! library panic then, in the middle of a command. The macros here go on, and a command whose output is lost reports
//! that and fails.
//!
//! The output contains names, errors and records of other programs and of the peer. A terminal would execute the escape
//! sequences in them: only those of this program are printed as they are.

use std::fmt;
use std::io::{self, BufRead as _, BufReader, IsTerminal, Read, Write};
use std::process::{Command, ExitCode, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::exit;
use crate::failure::Failure;

/// The reason why output was lost, if it was.
static LOST: Mutex<Option<io::Error>> = Mutex::new(None);

/// When something was last printed.
static PRINTED: Mutex<Option<Instant>> = Mutex::new(None);

/// Whether standard output is kept for a document in JSON.
static IS_RESERVED: AtomicBool = AtomicBool::new(false);

/// Whether anything is printed. Tests run thousands of commands, and their harness captures only what `print!` writes.
static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// The program calls this first. Until then, nothing is printed.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

pub(crate) fn is_enabled() -> bool {
    IS_ENABLED.load(Ordering::Relaxed)
}

/// As `print!`.
#[macro_export]
macro_rules! out {
    ($($words:tt)*) => {{ $crate::output::out(format_args!($($words)*)); }};
}

/// As `println!`.
#[macro_export]
macro_rules! outln {
    () => { $crate::out!("\n") };
    ($($words:tt)*) => { $crate::out!("{}\n", format_args!($($words)*)) };
}

/// As `eprint!`.
#[macro_export]
macro_rules! err {
    ($($words:tt)*) => { $crate::output::err(format_args!($($words)*)) };
}

/// As `eprintln!`.
#[macro_export]
macro_rules! errln {
    () => { $crate::err!("\n") };
    ($($words:tt)*) => { $crate::err!("{}\n", format_args!($($words)*)) };
}

/// Prints to standard output. Returns whether the output is still being read.
pub fn out(words: fmt::Arguments<'_>) -> bool {
    if IS_RESERVED.load(Ordering::Relaxed) {
        err(words);
        return true;
    }
    let mut out = io::stdout().lock();
    let written = say(&mut out, words).and_then(|()| out.flush());
    let Err(error) = written else { return true };
    // A broken pipe is not a failure: the reader, such as `head`, wants no more.
    if error.kind() != io::ErrorKind::BrokenPipe {
        let mut lost = LOST.lock().unwrap_or_else(PoisonError::into_inner);
        lost.get_or_insert(error);
    }
    false
}

/// Has all that `work` prints go to standard error.
pub fn divert_to_stderr<T>(work: impl FnOnce() -> T) -> T {
    IS_RESERVED.store(true, Ordering::Relaxed);
    let result = work();
    IS_RESERVED.store(false, Ordering::Relaxed);
    result
}

/// Prints to standard error. A failure cannot be reported anywhere.
pub fn err(words: fmt::Arguments<'_>) {
    let _ = say(&mut io::stderr().lock(), words);
}

fn say(to: &mut (impl Write + IsTerminal), words: fmt::Arguments<'_>) -> io::Result<()> {
    if !is_enabled() {
        return Ok(());
    }
    *PRINTED.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    match to.is_terminal() {
        true => to.write_all(for_terminal(&words.to_string()).as_bytes()),
        false => to.write_fmt(words),
    }
}

/// For how long nothing has been printed.
pub fn measure_silence() -> Duration {
    let printed = PRINTED.lock().unwrap_or_else(PoisonError::into_inner);
    printed.map_or(Duration::MAX, |at| at.elapsed())
}

/// The colour sequences that this program emits. They are allowed anywhere in a text.
const PAINT: [&str; 5] = ["\x1b[m", "\x1b[1m", "\x1b[1;31m", "\x1b[32m", "\x1b[33m"];
/// Sequences allowed only at the start of a text: clear the screen, or return to the start of the line.
const BEFORE: [&str; 2] = ["\x1b[H\x1b[J", "\r"];
/// The sequence allowed only at the end of a text: erase the rest of the line and return to its start.
const BEHIND: &str = "\x1b[K\r";

fn for_terminal(text: &str) -> String {
    let before = BEFORE.into_iter().find(|own| text.starts_with(own));
    let before = before.unwrap_or_default();
    let text = &text[before.len()..];
    let (mut rest, behind) = match text.strip_suffix(BEHIND) {
        Some(rest) => (rest, BEHIND),
        None => (text, ""),
    };
    let mut shown = before.to_owned();
    while let Some(c) = rest.chars().next() {
        let paint = PAINT.into_iter().find(|own| rest.starts_with(own));
        let length = paint.map_or(c.len_utf8(), str::len);
        if paint.is_none() && is_strange(c) && !matches!(c, '\n' | '\t') {
            shown.extend(c.escape_default());
        } else {
            shown += &rest[..length];
        }
        rest = &rest[length..];
    }
    shown + behind
}

/// Serialises a value as one line of JSON. By convention, objects carry their schema version in `format`. All control
/// characters are escaped to protect terminals; JSON itself requires that only below U+0020.
pub fn json(value: &impl Serialize) -> Result<String, Failure> {
    let text = serde_json::to_string(value).map_err(not_json)?;
    Ok(escaped(&text) + "\n")
}

/// Like [`json`], over several lines, for people as well.
pub fn json_lines(value: &impl Serialize) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(value).map_err(not_json)?;
    Ok(escaped(&text) + "\n")
}

fn not_json(error: serde_json::Error) -> Failure {
    format!("cannot write this as JSON: {error}").into()
}

fn escaped(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for c in json.chars() {
        match c {
            '\n' => text.push(c),
            // Each of these code points fits into four hex digits.
            c if is_strange(c) => text += &format!("\\u{:04x}", u32::from(c)),
            c => text.push(c),
        }
    }
    text
}

/// Whether a character is invisible, or changes what is around it: on a terminal, or in a line of text.
pub fn is_strange(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
        || c == '\u{feff}'
}

/// Calls `say` for each line that another program prints, until it ends. The lines must not reach the terminal
/// unescaped.
pub fn each_line(from: Option<impl Read>, say: impl Fn(&str)) {
    let Some(from) = from else { return };
    for line in BufReader::new(from).split(b'\n') {
        let Ok(line) = line else { return };
        say(String::from_utf8_lossy(&line).trim_end_matches('\r'));
    }
}

/// Runs a program, and prints its lines as they come.
pub fn run_shown(command: &mut Command) -> io::Result<ExitStatus> {
    let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn()?;
    let (out, err) = (child.stdout.take(), child.stderr.take());
    std::thread::scope(|scope| {
        scope.spawn(|| each_line(err, |line| errln!("{line}")));
        each_line(out, |line| outln!("{line}"));
    });
    child.wait()
}

/// Breaks a text into lines of `width` columns. The first line begins at column `indent`, and the others are indented
/// to it. A command between backticks stays on one line.
pub fn wrapped(text: &str, width: usize, indent: usize) -> String {
    let mut typed = false;
    let words = text.split(|c: char| {
        typed ^= c == '`';
        c == ' ' && !typed
    });
    let mut wrapped = String::new();
    let mut column = indent;
    for word in words {
        let length = word.chars().count();
        if column > indent && column + 1 + length > width {
            wrapped += "\n";
            wrapped += &" ".repeat(indent);
            column = indent;
        } else if column > indent {
            wrapped.push(' ');
            column += 1;
        }
        wrapped += word;
        column += length;
    }
    wrapped
}

/// Prints why a command has failed.
pub fn failed(failure: impl Into<Failure>) -> ExitCode {
    let is_root = nix::unistd::geteuid().is_root();
    err!("{}", failure.into().lines(is_root));
    exit::FAILURE.into()
}

/// The exit code of a command that has printed its results itself.
pub fn finished<F: Into<Failure>>(done: Result<(), F>) -> ExitCode {
    done.map_or_else(failed, |()| ExitCode::SUCCESS)
}

/// The exit code of a command: a command has failed if its output is lost.
pub fn ended(code: ExitCode) -> ExitCode {
    let lost = LOST.lock().unwrap_or_else(PoisonError::into_inner).take();
    match lost {
        None => code,
        Some(error) => {
            errln!("error: writing to standard output: {error}");
            exit::FAILURE.into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_the_sequences_of_this_program_and_no_others() {
        for own in [
            "plain, ä and →\n\ttext\n",
            "\x1b[1;31mBAD\x1b[m it is\n",
            "\x1b[H\x1b[J\x1b[1mhaone\x1b[m\n",
            "\rcopying: 5 MiB\x1b[K\r",
        ] {
            assert_eq!(for_terminal(own), own);
        }
        for (said, shown) in [
            ("\x1b]0;title\x07", "\\u{1b}]0;title\\u{7}"),
            (
                "x\x1b[H\x1b[Jroot@haone:~#",
                "x\\u{1b}[H\\u{1b}[Jroot@haone:~#",
            ),
            ("bad\rgood", "bad\\rgood"),
            ("\u{9b}2J", "\\u{9b}2J"),
            ("a\u{202e}b", "a\\u{202e}b"),
            ("\x1b[8mhidden", "\\u{1b}[8mhidden"),
        ] {
            assert_eq!(for_terminal(said), shown);
        }
    }

    #[test]
    fn json_is_plain_and_says_the_same() {
        for text in [
            "\u{1b}]0;title\u{7}",
            "a\nLOSS      all of it",
            "\u{9b}31m",
            "a\u{202e}b",
            "\u{7f}\r\t",
            "größer (µ) 日本",
        ] {
            let json = json(&text).unwrap();
            assert!(!json.trim_end().chars().any(is_strange), "{json:?}");
            assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
        }
        assert_eq!(json_lines(&[1]).unwrap(), "[\n  1\n]\n");
    }
}
