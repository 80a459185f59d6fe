//! Checks of the kernel and of the programs that have to be installed.

use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_conditions::check_handlers;

use super::{Finding, Node, etcd};

/// Timeout for each program, which prints its version at once.
const QUICK: Duration = Duration::from_secs(10);
/// Timeout for `snap list`, which asks snapd. That takes more than ten seconds on a busy node.
const SNAPD: Duration = Duration::from_secs(30);

/// How to get all modules of a kernel. `linux-modules-extra-RELEASE` would serve only until the next one.
pub(super) const MODULES: &str = "on Ubuntu: apt-get install linux-image-generic; on Debian a kernel other than the one for clouds";

/// A required program: its minimum version, how to query the version, and the prefix of the output.
struct Program {
    check: &'static str,
    call: [&'static str; 2],
    before: &'static str,
    least: [u32; 3],
    package: &'static str,
}

const PROGRAMS: [Program; 3] = [
    Program {
        check: "systemd",
        call: ["systemctl", "--version"],
        before: "systemd ",
        least: [250, 0, 0],
        package: "systemd",
    },
    Program {
        check: "pacemaker",
        call: ["pacemakerd", "--version"],
        before: "Pacemaker ",
        least: [2, 1, 5],
        package: "pacemaker",
    },
    Program {
        check: "corosync",
        call: ["corosync", "-v"],
        before: "version '",
        least: [3, 0, 0],
        package: "corosync",
    },
];

/// Pacemaker's resource agents, and the packages that provide them.
const AGENTS: [(&str, &str); 4] = [
    ("linbit/drbd", "drbd-utils"),
    ("two-node-ha/drbd", "two-node-ha"),
    ("two-node-ha/volume", "two-node-ha"),
    ("two-node-ha/voter", "two-node-ha"),
];

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let mut all = vec![kernel(node), drbd(node)];
    all.extend(PROGRAMS.iter().map(|program| version(node, program)));
    all.push(agents(node));
    all.push(clock(node));
    all.push(snap(node));
    all.extend(etcd::set_up(node));
    all.extend(super::microk8s::set_up(node));
    all
}

pub(super) fn release(node: &Node<'_>) -> String {
    let file = node.paths.at(Path::new("/proc/sys/kernel/osrelease"));
    let release = std::fs::read_to_string(file).unwrap_or_default();
    release.trim().to_owned()
}

fn kernel(node: &Node<'_>) -> Finding {
    let release = release(node);
    if numbers(&release) >= [5, 8, 0] {
        Finding::good("kernel", release)
    } else {
        Finding::bad("kernel", release, "install a kernel of 5.8 or newer")
    }
}

fn drbd(node: &Node<'_>) -> Finding {
    const CHECK: &str = "drbd module";
    let loaded = node.paths.at(Path::new("/proc/drbd")).exists()
        || node.paths.at(Path::new("/sys/module/drbd")).exists();
    let call = Call::new("modinfo", QUICK).args(["--field", "version", "drbd"]);
    if let Some(condition) = check_handlers(node.paths) {
        return Finding::bad(CHECK, &condition.what, condition.advice());
    }
    if loaded {
        return Finding::good(CHECK, "loaded");
    }
    match node.ask(&call, |_| true) {
        Err(why) => Finding::unanswered(CHECK, &why),
        Ok(Some(version)) => Finding::good(CHECK, format!("{}, not loaded yet", version.trim())),
        Ok(None) => Finding::bad(
            CHECK,
            format!("the kernel {} has none", release(node)),
            format!("{MODULES}; then reboot"),
        ),
    }
}

fn version(node: &Node<'_>, program: &Program) -> Finding {
    let install = format!("apt-get install {}", program.package);
    let [name, argument] = program.call;
    let call = Call::new(name, QUICK).args([argument]);
    let text = match node.ask(&call, |_| false) {
        Ok(Some(text)) => text,
        Ok(None) => return Finding::bad(program.check, "is not installed", install),
        Err(why) => {
            return Finding::bad(
                program.check,
                format!("does not say its version: {why}"),
                format!("run this again once `{call}` works"),
            );
        }
    };
    let said = text.split_once(program.before).map_or("", |(_, rest)| rest);
    let least = program.least;
    let word = said
        .split(|c: char| c.is_whitespace() || c == '\'')
        .next()
        .unwrap_or_default();
    if numbers(said) >= least {
        Finding::good(program.check, word)
    } else {
        let [a, b, c] = least;
        Finding::bad(
            program.check,
            format!("is {word}, and has to be {a}.{b}.{c} or newer"),
            install,
        )
    }
}

/// 0.0.0 if it is not installed.
pub(super) fn corosync_version(runner: &dyn Runner) -> [u32; 3] {
    let [
        ..,
        Program {
            call: [name, argument],
            before,
            ..
        },
    ] = PROGRAMS;
    let output = succeed(runner, &Call::new(name, QUICK).args([argument]));
    let bytes = output.map(|output| output.stdout).unwrap_or_default();
    numbers(
        String::from_utf8_lossy(&bytes)
            .split_once(before)
            .map_or("", |(_, rest)| rest),
    )
}

/// The first three numbers of a version such as `3.0.0-1`. A missing number is 0.
fn numbers(text: &str) -> [u32; 3] {
    let mut all = text
        .split(|c: char| !c.is_ascii_digit())
        .map(|number| number.parse().unwrap_or(0));
    std::array::from_fn(|_| all.next().unwrap_or(0))
}

fn agents(node: &Node<'_>) -> Finding {
    let there = |agent: &str| {
        let path = Path::new("/usr/lib/ocf/resource.d").join(agent);
        node.paths.at(&path).exists()
    };
    let of_address = node.config.addresses.first().map(|_| {
        &(
            "heartbeat/IPaddr2",
            "resource-agents-base (or resource-agents)",
        )
    });
    let missing: Vec<_> = AGENTS
        .iter()
        .chain(of_address)
        .filter(|(agent, _)| !there(agent))
        .collect();
    match missing.as_slice() {
        [] => Finding::good("resource agents", "all there"),
        [(agent, package), ..] => Finding::bad(
            "resource agents",
            format!("ocf:{} is not there", agent.replace('/', ":")),
            format!("install the package {package}"),
        ),
    }
}

fn clock(node: &Node<'_>) -> Finding {
    let call = Call::new("timedatectl", QUICK).args(["show", "--property=NTPSynchronized"]);
    match node.ask(&call, |_| false) {
        Err(why) => Finding::unanswered("clock", &why),
        Ok(Some(text)) if text.trim() == "NTPSynchronized=yes" => {
            Finding::good("clock", "follows a time server")
        }
        _ => Finding::warning(
            "clock",
            "follows no time server: k8s rejects a member whose clock is far off",
            "apt-get install systemd-timesyncd, or chrony; `timedatectl` shows it",
        ),
    }
}

fn snap(node: &Node<'_>) -> Finding {
    const CHECK: &str = super::SNAP;
    let name = &node.config.k8s.snap;
    let distribution = node.config.k8s.distribution;
    let call = Call::new("snap", SNAPD).args(["list", name]);
    let listed = match node.ask(&call, |output| {
        String::from_utf8_lossy(&output.stderr).contains("no matching snaps")
    }) {
        Ok(listed) => listed,
        // Bad, so that no set-up begins with a snap whose version is not known.
        Err(why) => {
            return Finding::bad(
                CHECK,
                format!("is not known, as snapd does not answer: {why}"),
                "run this again; `snap changes` and `systemctl status snapd` show what snapd is doing",
            );
        }
    };
    let row = listed.as_deref().and_then(|text| text.lines().nth(1));
    let Some(row) = row else {
        return Finding::bad(
            CHECK,
            "is not installed",
            format!(
                "snap install {name} --classic --channel={}, and form the cluster",
                distribution.newest_channel()
            ),
        );
    };
    let version = row.split_whitespace().nth(1).unwrap_or_default();
    let [major, minor, _] = numbers(version.trim_start_matches('v'));
    if major != 1 || !distribution.tracks.contains(&minor) {
        let (first, last) = (distribution.tracks.start(), distribution.tracks.end());
        return Finding::bad(
            CHECK,
            format!(
                "is {version}; with {}, two-node-ha works with 1.{first} to 1.{last}",
                node.config.k8s.datastore()
            ),
            format!("stay on a track up to 1.{last} (`snap info {name}`)"),
        );
    }
    if distribution.is_microk8s() && row.contains("-strict") {
        return Finding::bad(
            CHECK,
            "is a strictly confined MicroK8s, which may not follow a link out of its directories",
            format!("form the cluster with `snap install {name} --classic`"),
        );
    }
    let version = match distribution.is_microk8s() {
        true => format!("{} {version}", distribution.title),
        false => version.to_owned(),
    };
    if row.contains("held") {
        Finding::good(CHECK, format!("{version}, refreshes are held"))
    } else {
        Finding::warning(
            CHECK,
            format!("{version}, and snapd may refresh it at any time"),
            format!("snap refresh --hold {name}"),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world;

    use super::super::tests::of;
    use super::super::{Grade, Node};
    use super::*;

    struct Machine {
        release: &'static str,
        loaded: bool,
        agents: bool,
        systemd: &'static str,
        pacemaker: &'static str,
        corosync: &'static str,
        ntp: &'static str,
        snap: &'static str,
    }

    const SOUND: Machine = Machine {
        release: "6.12.9-amd64",
        loaded: true,
        agents: true,
        systemd: "systemd 257 (257.9-1~deb13u1)\n+PAM",
        pacemaker: "Pacemaker 3.0.0-1+deb13u1\nWritten by Andrew Beekhof",
        corosync: "Corosync Cluster Engine, version '3.1.9'",
        ntp: "NTPSynchronized=yes\n",
        snap: "Name Version Rev Tracking Publisher Notes\nk8s v1.35.0 1 1.35-classic/stable x classic,held\n",
    };

    fn examined(machine: &Machine) -> Vec<Finding> {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join(path);
        let file = |path: &str, text: &str| {
            fs::create_dir_all(at(path).parent().unwrap()).unwrap();
            fs::write(at(path), text).unwrap();
        };
        file("proc/sys/kernel/osrelease", machine.release);
        if machine.loaded {
            file("proc/drbd", "version: 8.4.11");
        }
        for (agent, _) in AGENTS.iter().filter(|_| machine.agents) {
            file(&format!("usr/lib/ocf/resource.d/{agent}"), "");
        }
        let answer = |runner: Scripted, call: &str, text: &str| match text {
            "" => runner.absent(call),
            text => runner.answer(call, 0, text),
        };
        let mut runner = Scripted::new().absent("modinfo");
        for (call, text) in [
            ("systemctl", machine.systemd),
            ("pacemakerd", machine.pacemaker),
            ("corosync", machine.corosync),
            ("timedatectl", machine.ntp),
            ("snap", machine.snap),
        ] {
            runner = answer(runner, call, text);
        }
        examine(&Node {
            config: &world::config(),
            paths: &Paths::rooted(root.path().to_path_buf()),
            runner: &runner,
            unsafe_choices: &[],
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        })
    }

    #[test]
    fn a_sound_machine_has_nothing_to_be_done() {
        for finding in examined(&SOUND) {
            assert_eq!(finding.grade, Grade::Good, "{finding:?}");
        }
    }

    #[test]
    fn a_strictly_confined_microk8s_is_refused() {
        for (channel, grade) in [
            ("1.36/stable", Grade::Good),
            ("1.36-strict/stable", Grade::Bad),
        ] {
            let found = snap(&Node {
                config: &world::microk8s_config(),
                paths: &Paths::rooted("/nowhere".into()),
                runner: &Scripted::new().answer(
                    "snap list microk8s",
                    0,
                    format!("Name\nmicrok8s v1.36.2 1 {channel} x held\n"),
                ),
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            });
            assert_eq!(found.grade, grade, "{found:?}");
        }
    }

    #[test]
    fn each_thing_that_lacks_is_found_with_what_to_type() {
        use Grade::{Bad, Warning};
        let snap = |version: &'static str| Machine {
            snap: version,
            ..SOUND
        };
        for (machine, check, grade, remedy) in [
            (
                Machine {
                    release: "5.4.0",
                    ..SOUND
                },
                "kernel",
                Bad,
                "5.8",
            ),
            (
                Machine {
                    loaded: false,
                    ..SOUND
                },
                "drbd module",
                Bad,
                "linux-image-generic",
            ),
            (
                Machine {
                    systemd: "systemd 249",
                    ..SOUND
                },
                "systemd",
                Bad,
                "apt-get",
            ),
            (
                Machine {
                    pacemaker: "Pacemaker 2.1.4",
                    ..SOUND
                },
                "pacemaker",
                Bad,
                "apt-get",
            ),
            (
                Machine {
                    corosync: "",
                    ..SOUND
                },
                "corosync",
                Bad,
                "apt-get install corosync",
            ),
            (
                Machine {
                    agents: false,
                    ..SOUND
                },
                "resource agents",
                Bad,
                "drbd-utils",
            ),
            (
                Machine {
                    ntp: "NTPSynchronized=no",
                    ..SOUND
                },
                "clock",
                Warning,
                "timesyncd",
            ),
            (snap(""), "k8s snap", Bad, "snap install k8s"),
            (
                snap("Name\nk8s v1.36.1 1 x x held"),
                "k8s snap",
                Bad,
                "1.35",
            ),
            (
                snap("Name\nk8s v1.33.1 1 x x classic"),
                "k8s snap",
                Warning,
                "--hold k8s",
            ),
        ] {
            let (is, words) = of(&examined(&machine), check);
            assert_eq!(is, grade, "{check}");
            assert!(words.contains(remedy), "{check}: {words}");
        }
    }

    #[test]
    fn a_program_that_is_slow_or_fails_is_not_called_missing() {
        let fails = |words: &'static str| {
            Scripted::new().answer_with("", move |_| {
                Ok(two_node_ha_command::Output {
                    exit: two_node_ha_command::Exit::Code(1),
                    stdout: Vec::new(),
                    stderr: words.into(),
                })
            })
        };
        for (runner, checks, missing) in [
            (
                Scripted::new().hang(""),
                &["k8s snap", "pacemaker", "clock", "drbd module"][..],
                false,
            ),
            (
                fails("error: cannot communicate with server"),
                &["k8s snap", "pacemaker", "clock"],
                false,
            ),
            (
                fails("error: no matching snaps installed"),
                &["k8s snap"],
                true,
            ),
        ] {
            let all = examine(&Node {
                config: &world::config(),
                paths: &Paths::rooted("/nowhere".into()),
                runner: &runner,
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            });
            for check in checks {
                let (grade, remedy) = of(&all, check);
                assert_ne!(grade, Grade::Good);
                assert_eq!(remedy.contains("install"), missing, "{check}: {remedy}");
            }
        }
    }
}
