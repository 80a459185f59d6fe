//! `two-node-ha-hook`: all of DRBD's handlers in one program, which is called by the handler's name.
//!
//! The kernel calls a handler and waits for its answer, so each call follows the same path: typed environment
//! ([`request`]) → deadline ([`watchdog`]) → work ([`handlers`]) → exit code from an enum (`two_node_ha_fence::answer`)
//! → event file for the agent and a record in the journal ([`finish`]). A split brain adds the [`evidence`] and the
//! [`alert`]s, and a loss ends in a [`reboot`] if the operator has configured that.
//!
//! This program cannot change DRBD's state: none of its crates has code for that. The program starts quickly: it has no
//! async runtime, and starts another process only if a handler needs one.

mod alert;
mod call;
mod clock;
mod evidence;
mod fence;
mod finish;
mod handler;
mod handlers;
mod journal;
mod programs;
mod reboot;
mod root;
mod settings;
mod uevent;
mod watchdog;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;

use crate::call::Call;
use crate::root::Root;
use crate::settings::Settings;
use crate::watchdog::Watchdog;
use two_node_ha_config::VolumeKind;
use two_node_ha_drbd::Handler;
use two_node_ha_drbd::request::{self, HandlerRequest};

const USAGE: &str = "\
usage: two-node-ha-hook HANDLER [minor-N|RESOURCE]
       two-node-ha-hook udev RESOURCE

Answers a handler of DRBD, or reports its disk. Called by DRBD and udev, not by hand.
HANDLER may also be the name that the program is called by.
Handlers:";

/// `EX_USAGE`, which no handler answers.
const EXIT_USAGE: u8 = 64;

fn main() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().collect();
    let (name, argument) = request::command(&args);
    let env = request::environment();
    let option = typed_option(&args, &env);
    match option.as_deref().or(name.as_deref()) {
        Some("--help" | "-h") => return usage(&mut std::io::stdout(), ExitCode::SUCCESS),
        Some("--version" | "-V") => {
            let version = concat!("two-node-ha-hook ", env!("CARGO_PKG_VERSION"), "\n");
            let _ = std::io::stdout().write_all(version.as_bytes());
            return ExitCode::SUCCESS;
        }
        Some(unknown) if option.is_some() => {
            let _ = writeln!(
                std::io::stderr(),
                "two-node-ha-hook: there is no option {unknown:?}"
            );
            return usage(&mut std::io::stderr(), ExitCode::from(EXIT_USAGE));
        }
        _ => {}
    }
    let handler = match name.as_deref().map(|name| (name, Handler::of(name))) {
        Some((_, Some(handler))) => handler,
        Some((two_node_ha_events::UDEV, None)) => {
            return match argument {
                Some(resource) => uevent::report(&Root::from_env(), &resource),
                None => usage(&mut std::io::stderr(), ExitCode::from(EXIT_USAGE)),
            };
        }
        // A handler of a later DRBD. DRBD treats a handler that is not configured as the answer 0, so this program
        // answers 0.
        Some((name, None)) if request::is_of_drbd(&env) => Handler::Unrecognised(name.to_owned()),
        _ => return usage(&mut std::io::stderr(), ExitCode::from(EXIT_USAGE)),
    };

    if handler == Handler::BeforeResyncTarget {
        // The peer's writes wait, and this node is busy with its boot.
        let _ = rustix::process::nice(-15);
    }
    let root = Root::from_env();
    let request = HandlerRequest::new(handler, argument.as_deref(), env);
    let call = Arc::new(Call::new(request, root));
    let watchdog = Watchdog::start(Arc::clone(&call));
    let refusal = handlers::mark_target(&call).err();
    let settings = Settings::load(&call.root).for_request(&call.request);
    let deadline = settings.deadline(&call.request.handler);
    watchdog.set_deadline(deadline);
    call.set_loss_action(settings.loss_action(&call.request.handler));
    call.fall_back_to(settings.fallback(&call.request.handler));
    assert!(!call.root.panics(), "the failpoint");
    while call.root.hangs() {
        std::thread::park();
    }
    let mut answer = refusal.unwrap_or_else(|| handlers::answer(&call, &settings));
    // Evidence about the storage would have the agent take the datastore for split.
    answer.evidence &= settings.volume() == VolumeKind::Datastore;
    finish::finish(&call, &answer, &settings)
}

/// Finds the first option among the arguments of a manual call. An argument from DRBD is always a resource name, even
/// if it looks like an option.
fn typed_option(args: &[OsString], env: &BTreeMap<String, String>) -> Option<String> {
    let mut typed = args.iter().skip(1).map(|arg| arg.to_string_lossy());
    typed
        .find(|arg| arg.starts_with('-') && !request::is_of_drbd(env))
        .map(Into::into)
}

fn usage(out: &mut dyn Write, code: ExitCode) -> ExitCode {
    let names: Vec<_> = Handler::KNOWN.iter().map(Handler::as_str).collect();
    let _ = writeln!(out, "{USAGE}\n  {}", names.join("\n  "));
    code
}
