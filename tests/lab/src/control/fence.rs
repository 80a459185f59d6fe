//! The fence agent in a node: Pacemaker's side of it. The other side is the supervisor, which ends
//! the kernel of the node that it is asked about and answers only once that kernel is dead. A node also has two
//! outlets, `haone/a` and `haone/b`: it dies with the second of them.
//!
//! A device for the node itself is its management controller, and has no power while the node has none, unless it has the
//! parameter `outlet`.

use super::guest::FENCE_SOCKET;
use crate::cluster::Node;
use anyhow::{Context, Result, bail};
use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// Outlets that no fence agent in this node can switch, one a line: a power strip that does not obey.
pub const DEAD_OUTLETS: &str = "/run/lab-dead-outlets";

/// How long `fence_ipmilan` 4.12 takes to give up a controller that does not answer.
const GIVING_UP: Duration = Duration::from_secs(20);

const METADATA: &str = r#"<?xml version="1.0" ?>
<resource-agent name="fence_lab" shortdesc="Ends the kernel of a node of the lab">
<longdesc>Asks the host that runs the lab to end or start the kernel of a node.</longdesc>
<vendor-url>https://localhost/</vendor-url>
<parameters>
  <parameter name="action" unique="0" required="1">
    <content type="string" default="reboot"/><shortdesc lang="en">Fencing action</shortdesc>
  </parameter>
  <parameter name="port" unique="0" required="0">
    <content type="string"/><shortdesc lang="en">The node, or one of its outlets: haone/a</shortdesc>
  </parameter>
  <parameter name="outlet" unique="0" required="0">
    <content type="boolean"/><shortdesc lang="en">The device has a power supply of its own</shortdesc>
  </parameter>
</parameters>
<actions>
  <action name="on" automatic="0"/>
  <action name="off"/>
  <action name="reboot"/>
  <action name="status"/>
  <action name="list"/>
  <action name="monitor"/>
  <action name="metadata"/>
  <action name="validate-all"/>
</actions>
</resource-agent>
"#;

/// Does what Pacemaker asks on standard input (`key=value` lines) or by `--action` and `--plug`. Returns the exit code.
/// If the lab does not answer, Pacemaker sees a failed fencing.
pub fn main(args: &[String]) -> Result<i32> {
    let options = options(args)?;
    let action = options.get("action").map_or("reboot", String::as_str);
    match action {
        "metadata" => {
            print!("{METADATA}");
            return Ok(0);
        }
        "validate-all" => return Ok(0),
        _ => {}
    }
    let target = options
        .get("port")
        .or_else(|| options.get("nodename"))
        .map_or("-", String::as_str);
    if matches!(action, "on" | "off" | "reboot") {
        let dead = std::fs::read_to_string(DEAD_OUTLETS).unwrap_or_default();
        if dead.lines().any(|outlet| outlet == target) {
            eprintln!("{target} does not switch");
            return Ok(1);
        }
    }
    let is_controller = Node::parse(target).is_ok() && !options.contains_key("outlet");
    if is_controller && ask("powered", target)? != 0 {
        std::thread::sleep(GIVING_UP);
        eprintln!("ERROR: Connection timed out");
        return Ok(1);
    }
    ask(action, target)
}

/// Has the supervisor do it, and prints its words.
fn ask(action: &str, target: &str) -> Result<i32> {
    let mut socket = UnixStream::connect(FENCE_SOCKET)
        .with_context(|| format!("reach the lab at {FENCE_SOCKET}"))?;
    writeln!(socket, "{action} {target}").context("ask the lab")?;
    let mut answer = String::new();
    BufReader::new(socket)
        .read_line(&mut answer)
        .context("hear from the lab")?;
    let mut words = answer.split_whitespace();
    let Some(code) = words.next().and_then(|w| w.parse().ok()) else {
        bail!("the lab closed the line without an answer")
    };
    for word in words {
        println!("{word}");
    }
    Ok(code)
}

fn options(args: &[String]) -> Result<HashMap<String, String>> {
    let mut options = HashMap::new();
    if args.is_empty() {
        for line in std::io::stdin().lines() {
            if let Some((key, value)) = line.context("read the options")?.split_once('=') {
                options.insert(key.trim().to_owned(), value.trim().to_owned());
            }
        }
        return Ok(options);
    }
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        let (name, value) = match arg.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (arg.as_str(), None),
        };
        let key = match name {
            "-o" | "--action" => "action",
            "-n" | "--plug" => "port",
            _ => bail!("{arg}: not an option of fence_lab; it knows --action and --plug"),
        };
        if let Some(value) = value.or_else(|| args.next().cloned()) {
            options.insert(key.to_owned(), value);
        }
    }
    Ok(options)
}
