//! A stand-in for `ip xfrm`, which prints what iproute2 6.15 prints.

use std::io;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use two_node_ha_command::{Call, Error, Exit, Output, Runner};

#[derive(Debug, Default)]
pub struct Tables {
    /// The lines that have added them.
    pub states: Vec<String>,
    pub policies: Vec<String>,
    /// Whether a firewall drops the ESP that is sent to this node.
    pub is_blocked: bool,
    /// Whether the kernel lacks ESP.
    pub refuses_states: bool,
    /// All arguments that `ip` was given.
    pub arguments: Vec<String>,
}

#[derive(Debug, Default)]
pub struct ScriptedKernel(Mutex<Tables>);

fn find<'a>(line: &'a str, name: &str) -> &'a str {
    let mut words = line.split(' ').skip_while(|word| *word != name);
    words.nth(1).unwrap_or_default()
}

impl ScriptedKernel {
    pub fn tables(&self) -> MutexGuard<'_, Tables> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether DRBD's port lets no clear packet leave this node's address, and none enter.
    pub fn protects(&self, own: &str, port: u16) -> [bool; 2] {
        let policies = &self.tables().policies;
        [("src", "out"), ("dst", "in")].map(|(end, direction)| {
            let fits = |line: &&String| {
                find(line, end).starts_with(&format!("{own}/"))
                    && line.contains(&format!("port {port} dir {direction} priority 7788 tmpl"))
            };
            policies.iter().filter(fits).count() >= 2
        })
    }
}

impl Tables {
    fn carry_out(&mut self, line: &str) -> Result<String, &'static str> {
        let has = |name| move |other: &&String| find(other, name) == find(line, name);
        let words: Vec<_> = line
            .split(' ')
            .filter(|word| !word.starts_with('-'))
            .collect();
        match words[1..3] {
            ["state", "add"] if self.refuses_states => {
                return Err("Error: Requested type not found.");
            }
            ["state", "add"] => self.states.push(line.into()),
            ["policy", "update"] => self.policies.push(line.into()),
            ["state", "delete"] => self.states.retain(|state| !has("spi")(&state)),
            ["state", "deleteall"] => self.states.retain(|state| !has("reqid")(&state)),
            ["policy", "deleteall"] => {
                (self.policies).retain(|one| !has("dir")(&one) || !has("priority")(&one))
            }
            ["state", "list"] if line.starts_with("-statistics") => {
                let count = u8::from(
                    !self.is_blocked && self.states.iter().any(|state| has("spi")(&state)),
                );
                return Ok(format!(
                    "\t  limit: soft (INF)(packets)\n\tlifetime current:\n\t  40(bytes), {count}(packets)\n"
                ));
            }
            ["state", "list"] => {
                let print = |state: &String| {
                    let [from, to, spi] = ["src", "dst", "spi"].map(|name| find(state, name));
                    format!(
                        "src {from} dst {to}\\\tproto esp spi {spi} reqid 7788 mode transport\\\tsel src 0.0.0.0/0 dst 0.0.0.0/0 \\\n"
                    )
                };
                return Ok(self.states.iter().filter(has("reqid")).map(print).collect());
            }
            ["policy", "list"] => {
                let print = |one: &String| {
                    let one = one
                        .replace("xfrm policy update ", "")
                        .replace("proto 6", "proto tcp");
                    one.replace("dir", "\\\tdir")
                        .replace("tmpl", "ptype main \\\ttmpl src 0.0.0.0 dst 0.0.0.0\\\t\t")
                        + "\\\n"
                };
                return Ok(self
                    .policies
                    .iter()
                    .filter(has("priority"))
                    .map(print)
                    .collect());
            }
            _ => panic!("the stand-in does not know `ip {line}`"),
        }
        Ok(String::new())
    }
}

impl Runner for ScriptedKernel {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        let (mut tables, arguments) = (self.tables(), call.to_string().replacen("ip ", "", 1));
        tables.arguments.push(arguments.clone());
        let lines = (call.input.as_ref())
            .map_or(arguments, |input| String::from_utf8_lossy(&input.0).into());
        let said: Result<String, _> = lines.lines().map(|line| tables.carry_out(line)).collect();
        Ok(Output {
            exit: Exit::Code(said.is_err().into()),
            stderr: said.clone().err().unwrap_or_default().into(),
            stdout: said.unwrap_or_default().into(),
        })
    }

    fn read(&self, _: &Path) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::NotFound.into())
    }
}
