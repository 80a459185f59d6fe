//! Copies a volume of either node into a directory here, and compares the two.
//!
//! Every file is compared by its checksum while the pods run. Once they have ended, that is repeated only for the files
//! that have changed since, so the pause does not grow with the data that rests.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::time::Duration;

use two_node_ha_command::{Call, Exit, Output, Runner, describe_error};
use two_node_ha_host::shell::quoted;
use two_node_ha_kube::source::Place;
use two_node_ha_planner::printable::printable;

use super::error::Error;
use crate::waiting::waiting_for;

const LONGEST: Duration = Duration::from_secs(7 * 24 * 3600);
/// For the names of the files that have changed, in bytes.
const NAMES: usize = 256 << 20;
/// enter.sh's exit code for a file system that no pod has mounted.
const UNMOUNTED: i32 = 75;
/// rsync's exit codes for files that have changed or vanished while it read them.
const CHANGING: [i32; 2] = [23, 24];

/// rsync's remote shell. `$1` is the host. sudo's password comes before rsync's own input.
const SHELL: &str = r#"bash -c 'shift; [ -z "$FIRST" ] || exec < <(printf %s "$FIRST"; exec cat); unset FIRST; eval "exec $ENTER \"\$@\""' -"#;

/// Makes the call of a program on the other node.
pub type Remote<'a> = &'a dyn Fn(&[&str]) -> Result<Call, String>;

pub struct Rsync<'a> {
    pub runner: &'a dyn Runner,
    pub remote: Option<Remote<'a>>,
    pub node: &'a str,
    pub place: &'a Place,
    pub target: PathBuf,
    /// Whether pods can start on the source.
    pub is_live: bool,
    /// Whether [`Self::measure`] has found holes worth keeping. For those rsync writes all files in pieces of 1 KiB.
    pub is_sparse: bool,
}

impl Rsync<'_> {
    pub fn describe_source(&self) -> String {
        let (Place::Path(path) | Place::Image(path)) = self.place;
        format!("{} on {}", printable(path), self.node)
    }

    /// Bytes and files. `None` if the source can be read only once its pods are kept from starting.
    pub fn measure(&mut self) -> Result<Option<(u64, u64)>, Error> {
        self.run(
            "looking for rsync, of the package rsync, to copy",
            &Call::new("rsync", LONGEST).args(["--version"]),
            &[],
        )?;
        // du fails for a file that vanishes, and prints the sum all the same.
        let call = self.enter(&[
            "sh",
            "-c",
            "echo; for unit in --bytes -B1 --inodes; do du -s $unit; done | cut -f1",
        ])?;
        let output = self.run("measuring", &call, &[UNMOUNTED])?;
        if !output.success() {
            return Ok(None);
        }
        let [length, bytes, files] = [2, 1, 0].map(|line| self.read_number(&output, line));
        let bytes = bytes?;
        self.is_sparse = length?.saturating_sub(bytes) > bytes / 16;
        Ok(Some((bytes, files?)))
    }

    /// Copies what differs in size, time or attributes.
    pub fn copy(&self) -> Result<(), Error> {
        self.transfer("copying", &["--delete"], None).map(drop)
    }

    /// Compares all content, and mends it. Returns the second of the source's clock after which changes may be missing.
    pub fn compare_all(&self) -> Result<u64, Error> {
        // A write through mmap changes a file's times only if its page was clean.
        let now = self.run(
            "flushing",
            &self.enter(&["sh", "-ec", "echo; date +%s; sync -f ."])?,
            &[],
        )?;
        self.transfer("comparing", &["--delete", "--checksum"], None)?;
        self.flush()?;
        self.copy()?;
        Ok(self.read_number(&now, 0)?.saturating_sub(2))
    }

    /// Makes the copy exact and durable.
    pub fn finish(&self, compared: u64) -> Result<(), Error> {
        // rsync does not part two names that are no longer one file.
        self.run(
            "copying",
            &self
                .hold_target("find")
                .args([&self.target])
                .args(["!", "-type", "d", "-links", "+1", "-delete"]),
            &[],
        )?;
        let mut differences = String::new();
        for _ in 0..3 {
            self.copy()?;
            let list =
                self.enter(&["find", ".", "-newerct", &format!("@{compared}"), "-print0"])?;
            let changed = self.run("listing the changes in", &list, &[])?.stdout;
            let options = [
                "--checksum",
                "--itemize-changes",
                "--from0",
                "--files-from=-",
            ];
            differences = String::from_utf8_lossy(
                &self.transfer("comparing", &options, Some(changed))?.stdout,
            )
            .into();
            if differences.is_empty() {
                return self.flush();
            }
        }
        Err(Error::Differs(
            printable(differences.lines().next().unwrap_or_default()).into(),
        ))
    }

    fn flush(&self) -> Result<(), Error> {
        self.run(
            "flushing the copy of",
            &Call::new("sync", LONGEST).args(["-f".as_ref(), self.target.as_os_str()]),
            &[],
        )
        .map(drop)
    }

    /// A program that ends with this command, and begins only when those of an earlier one have ended.
    fn hold_target(&self, program: &str) -> Call {
        Call::new("setpriv", LONGEST)
            .args(["--pdeathsig", "TERM", "flock", "--no-fork"])
            .args([&self.target])
            .args([program])
    }

    fn transfer(
        &self,
        doing: &str,
        options: &[&str],
        names: Option<Vec<u8>>,
    ) -> Result<Output, Error> {
        let enter = self.enter(&[])?;
        let words: Vec<_> = [&enter.program]
            .into_iter()
            .chain(&enter.args)
            .map(|word| quoted(&word.to_string_lossy()))
            .collect();
        // In place, because the quota has no room for a large file twice.
        let call = self
            .hold_target("rsync")
            .args([
                "-aHAX",
                "--numeric-ids",
                "--inplace",
                "--modify-window=-1",
                "--blocking-io",
                "--rsh",
                SHELL,
            ])
            .args(self.is_sparse.then_some("--sparse"))
            .args(options)
            .args(["source:./".as_ref(), self.target.join("").as_os_str()])
            .env("ENTER", words.join(" "))
            .env(
                "FIRST",
                OsString::from_vec(enter.input.map(|input| input.0).unwrap_or_default()),
            );
        self.run(
            doing,
            &names.into_iter().fold(call, Call::input),
            if self.is_live { &CHANGING } else { &[] },
        )
    }

    fn enter(&self, program: &[&str]) -> Result<Call, Error> {
        let (kind, path) = match self.place {
            Place::Path(path) => ("path", path),
            Place::Image(path) => ("image", path),
        };
        let pods = if self.is_live { "live" } else { "stopped" };
        let enter = [
            "unshare",
            "--mount",
            "--propagation",
            "slave",
            "sh",
            "-c",
            include_str!("enter.sh"),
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

    fn run(&self, doing: &str, call: &Call, tolerated: &[i32]) -> Result<Output, Error> {
        let doing = format!("{doing} {}", self.describe_source());
        let _waiting = waiting_for(format!("the end of {doing}"));
        let why = match self.runner.run(&Call {
            deadline: LONGEST,
            output_limit: NAMES,
            ..call.clone()
        }) {
            Ok(output)
                if output.success()
                    || tolerated
                        .iter()
                        .any(|code| output.exit == Exit::Code(*code)) =>
            {
                return Ok(output);
            }
            Ok(output) => format!("{} ({})", output.first_error_line(), output.exit),
            Err(error) => describe_error(&error),
        };
        Err(Error::Program {
            doing,
            why: printable(&why).into(),
        })
    }

    /// Lines count from the end, since a login script may print, too.
    fn read_number(&self, output: &Output, line: usize) -> Result<u64, Error> {
        let number = String::from_utf8_lossy(&output.stdout)
            .lines()
            .nth_back(line)
            .and_then(|line| line.parse().ok());
        number.ok_or_else(|| Error::Program {
            doing: format!("reading {}", self.describe_source()),
            why: printable(&output.first_error_line()).into(),
        })
    }
}
