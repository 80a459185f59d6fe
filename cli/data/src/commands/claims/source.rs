//! Runs programs in the top directory of the volume that is copied, on either node.

use std::path::PathBuf;
use std::time::Duration;

use two_node_ha_command::{Call, Exit, Output, Runner, describe_error};
use two_node_ha_kube::source::Place;
use two_node_ha_planner::printable::printable;
use two_node_ha_site::waiting::waiting_for;

use super::error::Error;

pub const LONGEST: Duration = Duration::from_secs(7 * 24 * 3600);
/// For the description of the files, in bytes. It takes about 100 for each, and its path.
const DESCRIPTION: usize = 4 << 30;
/// enter.sh's exit code for a file system that no pod has mounted.
const UNMOUNTED: i32 = 75;
/// That of a command line that is not understood.
const USAGE: i32 = 2;

/// Makes the call of a program on the other node.
pub type Remote<'a> = &'a dyn Fn(&[&str]) -> Result<Call, String>;

pub struct Source<'a> {
    pub runner: &'a dyn Runner,
    /// The path of two-node-ha on this node.
    pub program: PathBuf,
    pub remote: Option<Remote<'a>>,
    pub node: &'a str,
    pub place: &'a Place,
    /// Whether pods can start on it.
    pub is_live: bool,
}

impl Source<'_> {
    pub fn show(&self) -> String {
        format!("{} on {}", printable(self.place.path()), self.node)
    }

    /// The description of its files, with the digests of those whose stamps are not `known`, if that is given.
    /// `None` if it can be read only once its pods are kept from starting.
    pub fn describe(&self, known: Option<Vec<u8>>) -> Result<Option<Vec<u8>>, Error> {
        let own = self.program.to_string_lossy();
        let program = self.remote.map_or(&*own, |_| "two-node-ha");
        let call = match known {
            None => self.enter(&[program, "claims", "describe"])?,
            Some(known) => self
                .enter(&[program, "claims", "describe", "--digests"])?
                .input(known),
        };
        let output = self.run("reading", &call, &[UNMOUNTED, USAGE])?;
        match output.exit {
            Exit::Code(USAGE) => Err(Error::Program {
                doing: format!("reading {}", self.show()),
                why: format!(
                    "{}. Both nodes need the same version of two-node-ha",
                    printable(&output.first_error_line())
                ),
            }),
            _ => Ok(output.success().then_some(output.stdout)),
        }
    }

    pub fn enter(&self, program: &[&str]) -> Result<Call, Error> {
        let (kind, path) = match self.place {
            Place::Path(path) => ("path", path),
            Place::Image(path) => ("image", path),
            Place::Claim(path) => ("claim", path),
        };
        let pods = if self.is_live { "live" } else { "stopped" };
        let script = include_str!("enter.sh");
        let enter = [
            "unshare",
            "--mount",
            "--propagation",
            "slave",
            "sh",
            "-c",
            script,
            "sh",
            kind,
            path,
            pods,
        ];
        let words = [&enter, program].concat();
        self.remote.map_or_else(
            || Ok(Call::new(words[0], LONGEST).args(&words[1..])),
            |call| call(&words).map_err(Error::Refused),
        )
    }

    pub fn run(&self, doing: &str, call: &Call, tolerated: &[i32]) -> Result<Output, Error> {
        let doing = format!("{doing} {}", self.show());
        let _waiting = waiting_for(format!("the end of {doing}"));
        let is_tolerated = |exit| tolerated.iter().any(|code| exit == Exit::Code(*code));
        let why = match self.runner.run(&Call {
            deadline: LONGEST,
            output_limit: DESCRIPTION,
            ..call.clone()
        }) {
            Ok(output) if is_full(&output) => return Err(Error::Full),
            Ok(output) if output.success() || is_tolerated(output.exit) => return Ok(output),
            Ok(output) => format!("{} ({})", output.first_error_line(), output.exit),
            Err(error) => describe_error(&error),
        };
        Err(Error::Program {
            doing,
            why: two_node_ha_repository::shorten(&why),
        })
    }
}

/// rsync ends a line with the kernel's reason. Its exit code is that for files which change.
fn is_full(output: &Output) -> bool {
    let reasons = ["No space left on device (28)", "Disk quota exceeded (122)"];
    let said = String::from_utf8_lossy(&output.stderr);
    !output.success()
        && said
            .lines()
            .any(|line| reasons.iter().any(|it| line.ends_with(it)))
}
