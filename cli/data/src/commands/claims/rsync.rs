//! Has rsync copy the volume that is imported or exported.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read as _, Write as _};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use two_node_ha_command::Call;
use two_node_ha_host::shell::quoted;
use two_node_ha_site::failure::Failure;

use super::error::Error;
use super::source::{LONGEST, Source};

/// rsync's exit codes for files that have changed or vanished while it read them.
const CHANGING: [i32; 2] = [23, 24];
/// For [`relay`]: the line for a shell that enters the source, and what that reads before rsync's own input.
const ENTER: &str = "ENTER";
const FIRST: &str = "FIRST";
/// XFS shows root each ACL once more as `trusted.SGI_ACL_*`. rsync would delete that, and the ACL with it. The attributes
/// of another kind of file system cannot be set.
const ATTRIBUTES: [&str; 5] = [
    "--filter=-x trusted.SGI_ACL_*",
    "--filter=+x user.*",
    "--filter=+x trusted.*",
    "--filter=+x security.*",
    "--filter=-x *",
];

pub fn require_installed(source: &Source<'_>) -> Result<(), Error> {
    let call = Call::new("rsync", LONGEST).args(["--version"]);
    source
        .run(
            "looking for rsync, of the package rsync, to copy",
            &call,
            &[],
        )
        .map(drop)
}

/// A program that ends with this command, and begins only when those of an earlier one have ended.
fn hold(target: &Path, program: &str) -> Call {
    Call::new("setpriv", LONGEST)
        .args(["--pdeathsig", "TERM", "flock", "--no-fork"])
        .args([target])
        .args([program])
}

/// Returns when no rsync of an earlier command writes to the target any more.
pub fn outwait_earlier(source: &Source<'_>, target: &Path) -> Result<(), Error> {
    source.run("copying", &hold(target, "true"), &[]).map(drop)
}

/// Copies what differs in size, time or attributes. For holes, rsync writes all files in pieces of 1 KiB.
pub fn copy(source: &Source<'_>, target: &Path, keeps_holes: bool) -> Result<(), Error> {
    let enter = source.enter(&[])?;
    let words = [&enter.program].into_iter().chain(&enter.args);
    let line = Vec::from_iter(words.map(|word| quoted(&word.to_string_lossy()))).join(" ");
    let first = enter.input.map(|input| input.0).unwrap_or_default();
    // In place, because the quota has no room for a large file twice.
    let call = hold(target, "rsync")
        .args([
            "-aHAX",
            "--numeric-ids",
            "--inplace",
            "--delete",
            "--modify-window=-1",
            "--blocking-io",
        ])
        .args(ATTRIBUTES)
        .args(keeps_holes.then_some("--sparse"))
        .args([
            "--rsh",
            &format!("'{}' claims relay --", source.program.display()),
        ])
        .args(["source:./".as_ref(), target.join("").as_os_str()])
        .env(ENTER, line)
        .env(FIRST, OsString::from_vec(first));
    let tolerated: &[i32] = if source.is_live { &CHANGING } else { &[] };
    source.run("copying", &call, tolerated).map(drop)
}

/// rsync's remote shell. Its first word is a host, which the line has already.
pub fn relay(words: &[OsString]) -> Result<(), Failure> {
    let mut line = OsString::from("exec ");
    line.push(std::env::var_os(ENTER).ok_or("only `two-node-ha claims import` starts this")?);
    line.push(" \"$@\"");
    let first = std::env::var_os(FIRST).unwrap_or_default();
    let mut shell = Command::new("sh");
    shell
        .args([OsStr::new("-c"), &line])
        .args(words)
        .env_remove(FIRST);
    let failed = |error: io::Error| format!("entering the source: {error}");
    if first.is_empty() {
        return Err(failed(shell.exec()).into());
    }
    let mut child = shell.stdin(Stdio::piped()).spawn().map_err(failed)?;
    let mut to = child.stdin.take().ok_or("the shell has no input")?;
    // Not by splice(2), as `io::copy` and some `cat`s do it: that keeps the pipe locked while the socket is silent.
    let pass_on = move || -> io::Result<()> {
        let (mut from, mut buffer) = (io::stdin().lock(), vec![0; 64 << 10]);
        to.write_all(first.as_bytes())?;
        loop {
            match from.read(&mut buffer)? {
                0 => return Ok(()),
                length => to.write_all(&buffer[..length])?,
            }
        }
    };
    std::thread::Builder::new().spawn(pass_on).map_err(failed)?;
    std::process::exit(child.wait().map_err(failed)?.code().unwrap_or(1))
}
