//! `two-node-ha-install`: `make install` for those who have the programs from `cargo install`, and no source tree.

use std::env;
use std::path::Path;
use std::process::{Command, ExitCode};

const SOURCES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/sources.tar"));
const PROGRAMS: [&str; 3] = ["two-node-ha", "two-node-ha-generator", "two-node-ha-hook"];
const USAGE: &str = "Usage: two-node-ha-install [--remove]

Copies the three programs of two-node-ha from this program's directory to their places below /usr, adds units, rules and
manuals, and creates the account. A running agent is restarted. --remove takes these files away; configuration and
data stay. With DESTDIR in the environment, only the files are written, below that directory.";

fn main() -> ExitCode {
    let words: Vec<_> = env::args_os().skip(1).collect();
    let done = match &words[..] {
        [] => install(false),
        [word] if word == "--remove" => install(true),
        [word] if word == "--help" || word == "-h" => {
            println!("{USAGE}");
            Ok(true)
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match done.inspect_err(|why| eprintln!("error: {why}")) {
        Ok(true) => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

/// Returns whether the script has succeeded. If not, it has said why.
fn install(remove: bool) -> Result<bool, String> {
    let own = env::current_exe().map_err(|error| format!("finding this program: {error}"))?;
    let programs = own.parent().unwrap_or(Path::new("/"));
    if let Some(missing) = PROGRAMS
        .iter()
        .find(|name| !remove && !programs.join(name).is_file())
    {
        return Err(format!(
            "nothing was installed: {} has no {missing}. Name all of these to `cargo install`: {} two-node-ha-install",
            programs.display(),
            PROGRAMS.join(" ")
        ));
    }
    let unpacking = |error| format!("unpacking into {}: {error}", env::temp_dir().display());
    let tree = tempfile::tempdir().map_err(unpacking)?;
    tar::Archive::new(SOURCES)
        .unpack(&tree)
        .map_err(unpacking)?;
    let mut script = Command::new("bash");
    script
        .arg(tree.path().join("packaging/install"))
        .args(remove.then_some("--remove"));
    // The script changes its directory.
    if let Some(root) = env::var_os("DESTDIR").and_then(|root| std::path::absolute(root).ok()) {
        script.env("DESTDIR", root);
    }
    let status = script.env("RELEASE", programs).status();
    Ok(status
        .map_err(|error| format!("running bash: {error}"))?
        .success())
}
