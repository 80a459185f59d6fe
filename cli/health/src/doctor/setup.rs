//! Checks of the files and devices that were made from the configuration.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use two_node_ha_config::{Backing, FenceDevice, FencingMode, PulledPlug};
use two_node_ha_site::setup::device::{Answer, ask};
use two_node_ha_site::setup::file;
use two_node_ha_site::setup::file::State;
use two_node_ha_site::setup::reader::Reader;

use super::{Finding, Node};

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let mut all = vec![configuration(node), programs(node), files(node), key(node)];
    all.extend(backing_file(node));
    all.extend(fencing(node));
    all.extend(check_pulled_plug(node));
    all.extend(watchdog(node));
    all
}

fn configuration(node: &Node<'_>) -> Finding {
    match node.unsafe_choices {
        [] => Finding::good("configuration", "valid, and nothing unsafe is chosen"),
        [first, more @ ..] => {
            let more = match more.len() {
                0 => String::new(),
                n => format!(" (and {n} more)"),
            };
            let found = format!("{first}{more}");
            Finding::warning("configuration", found, "two-node-ha check")
        }
    }
}

/// Checks the programs named in the configuration, whose absence would go unnoticed until they are needed.
fn programs(node: &Node<'_>) -> Finding {
    const CHECK: &str = "named programs";
    let missing = node.config.hooks.alert_command.as_ref().filter(|path| {
        let meta = fs::metadata(node.paths.at(path)).ok();
        !meta.is_some_and(|meta| meta.is_file() && meta.mode() & 0o111 != 0)
    });
    match missing {
        None => Finding::good(CHECK, "all there"),
        Some(path) => Finding::bad(
            CHECK,
            format!(
                "hooks.alert_command is {}, which is not executable",
                path.display()
            ),
            "put it there, or correct hooks.alert_command in /etc/two-node-ha.toml",
        ),
    }
}

fn files(node: &Node<'_>) -> Finding {
    const CHECK: &str = "written files";
    let states = file::wanted(node.config, node.paths).and_then(|all| {
        let state = |file: &file::Wanted| Ok((file.path.clone(), file.state(node.paths)?));
        all.iter().map(state).collect::<Result<Vec<_>, String>>()
    });
    let states = match states {
        Ok(states) => states,
        Err(why) => return Finding::bad(CHECK, why, "fix that, then run this again"),
    };
    let wrong: Vec<_> = states
        .iter()
        .filter(|(_, state)| *state != State::Right)
        .map(|(path, _)| path.display().to_string())
        .collect();
    if wrong.is_empty() {
        match Reader::list_unread(node.paths).first() {
            None => Finding::good(CHECK, "they match the configuration"),
            Some(reader) => Finding::bad(
                CHECK,
                format!("{reader} has not read its new file"),
                "two-node-ha apply, on both nodes",
            ),
        }
    } else {
        let found = format!("do not match the configuration: {}", wrong.join(", "));
        Finding::bad(CHECK, found, "two-node-ha apply --dry-run")
    }
}

fn key(node: &Node<'_>) -> Finding {
    const CHECK: &str = "corosync key";
    const KEY: &str = "/etc/corosync/authkey";
    match fs::metadata(node.paths.at(Path::new(KEY))) {
        Ok(meta) if meta.mode() & 0o077 == 0 => Finding::good(CHECK, "present and private"),
        Ok(_) => Finding::bad(
            CHECK,
            format!("others can read {KEY}"),
            format!("chmod 0400 {KEY}"),
        ),
        Err(_) => Finding::bad(
            CHECK,
            format!("there is no {KEY}"),
            "corosync-keygen, on one node; then copy the file to the same place on the other",
        ),
    }
}

fn backing_file(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "backing file";
    let Backing::File { path, .. } = &node.config.volume.backing else {
        return None;
    };
    let name = path.display();
    Some(match fs::metadata(node.paths.at(path)) {
        Err(error) => Finding::bad(CHECK, format!("{name}: {error}"), "two-node-ha init"),
        Ok(meta) if meta.mode() & 0o077 != 0 => Finding::bad(
            CHECK,
            format!("others can read {name}, and with it the whole datastore"),
            format!("chmod 0600 {name}"),
        ),
        // st_blocks counts in 512 bytes, whatever the file system.
        Ok(meta) if meta.blocks().saturating_mul(512) < meta.len() => Finding::bad(
            CHECK,
            format!("{name} has holes: a full file system becomes an I/O error beneath DRBD"),
            format!("fallocate --length {} {name}", meta.len()),
        ),
        Ok(_) => Finding::good(CHECK, "fully allocated and private"),
    })
}

/// Queries the peer's fence devices the way Pacemaker does.
fn fencing(node: &Node<'_>) -> Vec<Finding> {
    let fencing = &node.config.fencing;
    if fencing.mode != FencingMode::Stonith {
        return vec![Finding::warning(
            FENCE_DEVICE,
            "there is none: a dead node cannot be distinguished from an unreachable one",
            "[fencing] in two-node-ha.toml(5); see two-node-ha-runbook(7), \"There is no fence device\"",
        )];
    }
    let peer = node.config.peer_node().map(|peer| peer.name.as_str());
    let of_peer = |device: &&FenceDevice| peer.is_none_or(|peer| device.node == peer);
    let devices = fencing.devices.iter().filter(of_peer);
    let all: Vec<_> = devices
        .map(|device| (device, ask(node.runner, device)))
        .collect();
    let runs = |name: &str| {
        all.iter()
            .any(|(d, answer)| d.node == name && *answer == Answer::On)
    };
    all.iter()
        .map(|(device, answer)| answers(node, device, answer, runs(&device.node)))
        .collect()
}

/// Without fence devices, the check of those has said it.
fn check_pulled_plug(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "pulled plug";
    let config = node.config;
    let found = config.describe_pulled_plugs().join("; ");
    let all = config.nodes.iter().map(|one| config.pulled_plug(&one.name));
    match all.max()? {
        PulledPlug::GoesOn | PulledPlug::Depends => Some(Finding::good(CHECK, found)),
        PulledPlug::Stops => Some(Finding::warning(
            CHECK,
            found,
            "add a [witness], or a switched outlet as a [[fencing.device]] with level = 2; see two-node-ha.toml(5), FENCE DEVICES",
        )),
        PulledPlug::Waits => None,
    }
}

const FENCE_DEVICE: &str = "fence device";

/// Grades a fence device's answer. `runs` says that another device of the same node reports the node as on.
fn answers(node: &Node<'_>, device: &FenceDevice, answer: &Answer, runs: bool) -> Finding {
    let FenceDevice { name, agent, .. } = device;
    let name = match node.config.fencing.devices.as_slice() {
        [_, _] => format!("{agent} of {}", device.node),
        // Several devices of one node may use the same fence agent.
        _ => format!("{name} ({agent} of {})", device.node),
    };
    match answer {
        // With redundant power supplies, one outlet can be left off by a fencing that failed on another outlet.
        Answer::Off if runs => Finding::warning(
            FENCE_DEVICE,
            format!("{name} is off, and the node is powered through its other devices"),
            format!("stonith_admin --unfence {}", device.node),
        ),
        Answer::On | Answer::Off => Finding::good(FENCE_DEVICE, format!("{name} answers")),
        Answer::NotAskable => Finding::good(
            FENCE_DEVICE,
            format!(
                "{name} can only be run by Pacemaker: `crm_mon -1` shows whether it has failed"
            ),
        ),
        Answer::Refused(why) => Finding::bad(
            FENCE_DEVICE,
            format!("{name} does not say whether the node is on: {why}"),
            "correct `params` of its [[fencing.device]]: without it no dead voter is replaced",
        ),
        Answer::Missing(why) => Finding::bad(
            FENCE_DEVICE,
            format!("{name}: {why}"),
            "install it (apt-get install fence-agents-common and the agent's own package)",
        ),
    }
}

/// SBD without a shared disk resets a node that has lost its peer, so a two-node cluster would lose both nodes.
fn watchdog(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "sbd";
    let at = |path: &str| node.paths.at(Path::new(path));
    let units = [
        "/usr/lib/systemd/system/sbd.service",
        "/lib/systemd/system/sbd.service",
    ];
    if node.config.witness.is_some() || !units.iter().any(|unit| at(unit).exists()) {
        return None;
    }
    let says = |question: &str, answer: &str| {
        let said = node.ask_systemd(question, "sbd.service");
        said.map(|said| said.is_some_and(|said| said.trim() == answer))
    };
    match says("is-active", "active").and_then(|runs| Ok(runs || says("is-enabled", "enabled")?)) {
        Ok(true) => {}
        Ok(false) => return None,
        Err(why) => return Some(Finding::unanswered(CHECK, &why)),
    }
    let settings = ["/etc/default/sbd", "/etc/sysconfig/sbd"];
    let disk = settings
        .iter()
        .find_map(|file| sbd_disk(&fs::read_to_string(at(file)).ok()?));
    Some(match disk {
        Some(disk) => Finding::good(CHECK, format!("it has the disk {disk}")),
        None => Finding::bad(
            CHECK,
            "it runs without a shared disk, and resets this node as soon as the other one is lost",
            "add a [witness]; or systemctl disable sbd, on both nodes, and reboot each while it is the spare; or name a disk that both \
             reach as SBD_DEVICE in /etc/default/sbd: see two-node-ha.toml(5), FENCE DEVICES",
        ),
    })
}

/// Parses `SBD_DEVICE="/dev/x;/dev/y"` as a shell would.
pub fn sbd_disk(settings: &str) -> Option<String> {
    let lines = settings.lines().map(str::trim);
    let value = lines
        .filter_map(|line| line.strip_prefix("SBD_DEVICE="))
        .next_back()?;
    let value = value.trim_matches(|c: char| c == '"' || c == '\'' || c.is_whitespace());
    (!value.is_empty()).then(|| value.to_owned())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Config, Host};
    use two_node_ha_node::Paths;

    use super::super::Grade::{Bad, Good, Warning};
    use super::super::tests::of;
    use super::*;

    const ALERT: &str = "/usr/local/bin/page";

    fn config() -> Config {
        let mut config =
            two_node_ha_config::parse(two_node_ha_sample::FENCED, "t", Host::Node("alpha"))
                .unwrap();
        config.hooks.alert_command = Some(ALERT.into());
        config
    }

    /// A node that was set up as it is to be.
    fn set_up(config: &Config) -> (tempfile::TempDir, Paths) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        for file in file::wanted(config, &paths).unwrap() {
            file.write(&paths).unwrap();
        }
        for (path, text) in [("/etc/corosync/authkey", "key"), ("/srv/drbd0", "data")] {
            let path = paths.at(Path::new(path));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        }
        let program = paths.at(Path::new(ALERT));
        fs::create_dir_all(program.parent().unwrap()).unwrap();
        fs::write(&program, "").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        (root, paths)
    }

    fn examined(config: &Config, paths: &Paths, fence: i32, choices: &[String]) -> Vec<Finding> {
        examine(&Node {
            config,
            paths,
            runner: &Scripted::new().answer("fence_x", fence, ""),
            unsafe_choices: choices,
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        })
    }

    #[test]
    fn a_node_that_was_set_up_has_nothing_to_be_done_whether_the_other_is_on_or_off() {
        let config = config();
        let (_root, paths) = set_up(&config);
        for fence in [0, 2] {
            for finding in examined(&config, &paths, fence, &[]) {
                assert_eq!(finding.grade, Good, "{finding:?}");
            }
        }
    }

    #[test]
    fn an_outlet_that_is_off_beside_one_that_is_on_is_found_with_how_to_switch_it_on() {
        let second = "[[fencing.device]]\nnode = \"beta\"\nagent = \"fence_y\"\n";
        let text = format!("{}{second}", two_node_ha_sample::FENCED);
        let config = two_node_ha_config::parse(&text, "t", Host::Node("alpha")).unwrap();
        let grades = |first: i32, second: i32| {
            let runner = Scripted::new().answer("fence_x", first, "");
            let all = fencing(&Node {
                config: &config,
                paths: &Paths::rooted("/nowhere".into()),
                runner: &runner.answer("fence_y", second, ""),
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            });
            all.into_iter()
                .map(|f| (f.grade, f.remedy))
                .collect::<Vec<_>>()
        };
        assert_eq!(grades(0, 0), [(Good, None), (Good, None)]);
        assert_eq!(grades(2, 2), [(Good, None), (Good, None)]);
        let unfence = Some("stonith_admin --unfence beta".to_owned());
        assert_eq!(grades(0, 2), [(Good, None), (Warning, unfence)]);
    }

    #[test]
    fn sbd_without_a_disk_is_bad_as_long_as_it_runs_or_will() {
        let config = config();
        let (_root, paths) = set_up(&config);
        let write = |path: &str, text: &str| {
            let path = paths.at(Path::new(path));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let sbd = |active: &str, enabled: &str| {
            let runner = Scripted::new()
                .answer("systemctl is-active sbd", 0, active)
                .answer("systemctl is-enabled sbd", 0, enabled);
            watchdog(&Node {
                config: &config,
                paths: &paths,
                runner: &runner,
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            })
            .map(|finding| finding.grade)
        };
        assert_eq!(sbd("active\n", "enabled\n"), None);
        write("/usr/lib/systemd/system/sbd.service", "");
        assert_eq!(sbd("inactive\n", "disabled\n"), None);
        assert_eq!(sbd("active\n", "disabled\n"), Some(Bad));
        write(
            "/etc/default/sbd",
            "#SBD_DEVICE=\"/dev/sdz\"\nSBD_DEVICE=\"\"\n",
        );
        assert_eq!(sbd("inactive\n", "enabled\n"), Some(Bad));
        write("/etc/sysconfig/sbd", "SBD_DEVICE=\"/dev/sdz\"\n");
        assert_eq!(sbd("active\n", "enabled\n"), Some(Good));
    }

    #[test]
    fn each_thing_that_was_set_up_wrong_is_found_with_what_to_type() {
        let config = config();
        let (_root, paths) = set_up(&config);
        let at = |path: &str| paths.at(Path::new(path));
        let check = |check: &str| of(&examined(&config, &paths, 1, &["x".into()]), check);
        assert_eq!(
            check("configuration"),
            (Warning, "two-node-ha check".into())
        );
        assert_eq!(check("fence device").0, Bad);
        let mode = |path: &str, mode: u32| {
            fs::set_permissions(at(path), fs::Permissions::from_mode(mode)).unwrap();
        };
        mode("/etc/corosync/authkey", 0o644);
        assert!(check("corosync key").1.contains("chmod 0400"));
        fs::remove_file(at("/etc/corosync/authkey")).unwrap();
        assert!(check("corosync key").1.contains("corosync-keygen"));
        mode("/srv/drbd0", 0o644);
        assert!(check("backing file").1.contains("chmod 0600"));
        mode("/srv/drbd0", 0o600);
        let file = fs::File::create(at("/srv/drbd0")).unwrap();
        file.set_len(1 << 20).unwrap();
        assert!(
            check("backing file")
                .1
                .contains("fallocate --length 1048576")
        );
        fs::remove_file(at("/srv/drbd0")).unwrap();
        assert_eq!(check("backing file").0, Bad);
        fs::remove_file(paths.at(Path::new(ALERT))).unwrap();
        assert!(check("named programs").1.contains("hooks.alert_command"));
        fs::write(at("/etc/corosync/corosync.conf"), "by hand").unwrap();
        assert!(check("written files").1.contains("apply"));
    }

    #[test]
    fn a_node_that_only_its_controller_can_fence_is_worth_a_look() {
        for (agent, grade) in [
            ("fence_ipmilan", super::super::Grade::Warning),
            ("fence_apc", super::super::Grade::Good),
        ] {
            let mut config = two_node_ha_planner::world::config();
            config.fencing.devices[1].agent = agent.into();
            let found = check_pulled_plug(&Node {
                config: &config,
                paths: &two_node_ha_node::Paths::rooted("/nowhere".into()),
                runner: &two_node_ha_command::scripted::Scripted::new(),
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            });
            assert_eq!(found.unwrap().grade, grade);
        }
    }
}
