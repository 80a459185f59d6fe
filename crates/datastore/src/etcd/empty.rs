//! Has the snap's own etcd found a cluster of one member without keys. It listens only on sockets in a private directory.

use std::path::Path;
use std::thread;
use std::time::Duration;

use two_node_ha_backup::bolt;
use two_node_ha_command::{Call, Interrupt, Runner as _, System};

use super::directory::Mark;
use super::snap;
use crate::effect::{Error, StepContext, files};
use crate::{PATIENCE, failures, grpc};

/// For peers, etcd takes only a name like a host's, in its working directory.
const PEERS: &str = "peers:0";
const START: Duration = Duration::from_secs(120);

pub(super) fn create(context: StepContext<'_>, to: &Path, revision: i64) -> Result<(), Error> {
    let (paths, config, name) = (context.paths, context.config, &context.node.name);
    files::private_directory(&to.join("member/snap"))?;
    files::write(&to.join("member/snap/db"), &bolt::empty_database(revision))?;
    let urls = snap::peer_urls(paths, config).map_err(Error::local)?;
    let members: Vec<_> = urls.iter().map(|url| format!("{name}={url}")).collect();
    let [clients, peers] = ["clients", PEERS].map(|name| to.join(name));
    let enough = Interrupt::default();
    let call = Call::new(snap::program(paths, config), START)
        .in_directory(to)
        .interrupted_by(&enough)
        .args([
            format!("--name={name}"),
            format!("--data-dir={}", to.display()),
            format!("--initial-advertise-peer-urls={}", urls.join(",")),
            format!("--initial-cluster={}", members.join(",")),
            format!("--initial-cluster-token={revision}"),
            format!("--listen-peer-urls=unix://{PEERS}"),
            format!("--listen-client-urls=unix://{}", clients.display()),
            format!(
                "--advertise-client-urls=https://127.0.0.1:{}",
                config.k8s.etcd_port
            ),
        ]);
    let ended = thread::scope(|scope| {
        let etcd = scope.spawn(|| System::new().run(&call));
        while !etcd.is_finished() {
            if grpc::read(&clients, PATIENCE).is_ok() {
                enough.set(true);
                return None;
            }
            thread::sleep(Duration::from_millis(100));
        }
        Some(
            etcd.join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        )
    });
    if let Some(ended) = ended {
        let why = match ended {
            Ok(output) => {
                failures::find_cause(String::from_utf8_lossy(&output.stderr).lines().rev())
                    .unwrap_or_else(|| output.failure(&call))
            }
            Err(error) => two_node_ha_command::describe_error(&error),
        };
        return Err(Error::local(format!(
            "etcd has not made an empty member in {}: {why}",
            to.display()
        )));
    }
    // The last one is room for the next piece of the log.
    for leftover in [clients, peers, to.join("member/wal/0.tmp")] {
        files::remove_file(&leftover)?;
    }
    files::write(&to.join(Mark::Only.file()), b"")
}
