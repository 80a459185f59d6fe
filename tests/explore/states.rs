//! The states in which each command is typed. Each begins with a pair that is well, whose voter is haone.

use std::fs;

use two_node_ha_config::{Host, parse};
use two_node_ha_host::store::Record as _;
use two_node_ha_procedures::pair;
use two_node_ha_procedures::tasks::Readdressing;
use two_node_ha_site::setup::dated;
use two_node_ha_site::setup::rendered::secret;
use two_node_ha_site::witness::SBD;

use super::disk::{Flags, Volume};
use super::machine::Machine;
use super::typing::typed;
use super::witness;
use super::world::Trouble::{self, *};
use super::world::{On, TOML, World};

type State = (&'static str, fn(&On));

pub const STATES: &[State] = &[
    ("well", |_| {}),
    ("not set up", |on| *on.world() = World::plain()),
    ("first start has failed", |on| {
        *on.world() = World::prepared();
        with(on, &[NoStart]);
    }),
    ("spare dead", |on| on.world().switch_off(1)),
    ("spare dead, not fenced", |on| {
        with(on, &[Unfenced]).world().switch_off(1)
    }),
    ("spare dead, and comes back meanwhile", |on| {
        with(on, &[SpareReturns]).world().switch_off(1)
    }),
    ("voter dead", |on| on.world().switch_off(0)),
    ("voter dead, not fenced", |on| {
        with(on, &[Unfenced]).world().switch_off(0)
    }),
    ("voter dies meanwhile", |on| _ = with(on, &[VoterDies])),
    ("cluster stopped, spare dead", |on| {
        on.world().switch_off(1);
        on.world().stop_pacemaker(0);
    }),
    ("cluster stopped on the old voter", |on| _ = left_behind(on)),
    ("the same, and only the datastore answers", |on| {
        _ = with(left_behind(on), &[NoChannel, NoReplication])
    }),
    ("voter's agent silent", |on| {
        on.world().machines[0].agent = false
    }),
    ("spare's agent silent", |on| {
        on.world().machines[1].agent = false
    }),
    ("voter diskless", |on| {
        on.world().machines[0].diskless = true
    }),
    ("spare diskless", |on| {
        on.world().machines[1].diskless = true
    }),
    ("spare stale", |on| {
        with(on, &[SlowResync]).world().machines[1]
            .disk
            .set_flags(Flags::Inconsistent)
    }),
    ("no replication", |on| _ = with(on, &[NoReplication])),
    ("clear text", |on| _ = in_clear_text(on)),
    ("the volume is to move", |on| _ = to_another_disk(on)),
    ("the volume is to move, slowly", |on| {
        _ = with(to_another_disk(on), &[SlowResync])
    }),
    ("the volume is to move, spare stale", |on| {
        with(to_another_disk(on), &[SlowResync]).world().machines[1]
            .disk
            .set_flags(Flags::Inconsistent)
    }),
    ("peer of another pair", |on| add_stranger(on, true)),
    ("peer of another cluster", |on| {
        *on.world() = World::plain();
        add_stranger(on, false);
    }),
    ("peer of another pair, spare dead", |on| {
        on.world().switch_off(1);
        add_stranger(on, true);
    }),
    ("peer of an older version", |on| _ = with(on, &[OlderPeer])),
    ("peer of another patch", |on| {
        on.world().machines[1].revision += 1
    }),
    ("a third node has joined", |on| _ = with(on, &[ThirdNode])),
    ("an upgrade has not finished", |on| _ = with(on, &[Upgrade])),
    ("an external authority", |on| {
        on_both(on, |m| m.write("/etc/kubernetes/pki/ca.crt", ""))
    }),
    ("on a branch", |on| _ = with(on, &[Branch])),
    ("another command runs on hatwo", |on| {
        let m = &mut on.world().machines[1];
        m.lock = pair::lock(&m.paths).unwrap();
    }),
    ("new machine", |on| _ = new_machine(on)),
    ("new machine of a newer patch", |on| {
        new_machine(on).world().machines[1].revision += 7
    }),
    ("new machine with the key", |on| {
        new_machine(on).world().machines[1].write("/etc/corosync/authkey", "ours")
    }),
    ("new machine during an upgrade", |on| {
        _ = with(new_machine(on), &[Upgrade])
    }),
    ("spare removed", |on| _ = remove(on, &[1])),
    ("both removed", |on| {
        remove(on, &[1, 0]).world().machines[0].write(two_node_ha_config::PATH, &*TOML)
    }),
    (
        "an older version has removed the spare of a dead voter",
        |on| {
            let mut world = remove(on, &[1]).world();
            let data = world.acknowledged;
            world.machines[1].disk.set_volume(Some(Volume {
                data,
                ..Volume::default()
            }));
            world.machines[1].is_relied_on = true;
            world.switch_off(0);
        },
    ),
    ("voter's removal cut between its files", |on| {
        let m = &mut remove(on, &[1, 0]).world().machines[0];
        for path in [m.paths.config(), m.paths.state(), m.at(secret::PATH)] {
            fs::rename(&dated::kept(&path).unwrap()[0], path).unwrap();
        }
        m.services = false;
    }),
    ("voter dead before the spare has moved", |on| {
        *on.world() = World::prepared();
        {
            let spare = &mut on.world().machines[1];
            let mut journal = spare.journal();
            journal.remember_epoch(1);
            journal.write(&spare.paths.journal()).unwrap();
            fs::write(spare.paths.accepted(), "").unwrap();
            spare.agent = false;
        }
        on.world().advance();
        with(on, &[Unfenced]).world().switch_off(0);
    }),
    ("voter removed first", |on| {
        on.world().switch_off(1);
        with(remove(on, &[0]), &[NoStart]).world().boot(1);
    }),
    ("mark of a voter's removal", |on| {
        on_both(on, |m| fs::write(m.paths.removal(), "voter").unwrap())
    }),
    ("mark of a spare's removal", |on| {
        on_both(on, |m| fs::write(m.paths.removal(), "spare").unwrap())
    }),
    ("mark of a rotation", |on| {
        on_both(on, |m| fs::write(m.paths.rotating(), "").unwrap())
    }),
    ("mark of a change of addresses", |on| {
        let record = Readdressing::new("hatwo", Default::default(), None);
        on_both(on, |m| record.write(&m.paths.readdressing()).unwrap());
    }),
    ("half restored", |on| _ = half_restored(on)),
    ("half restored, spare dead", |on| {
        half_restored(on).world().switch_off(1)
    }),
    ("old mark of a restore", |on| _ = old_restore(on)),
    ("old mark of a restore, spare dead", |on| {
        old_restore(on).world().switch_off(1)
    }),
    ("a witness is to be added", |on| {
        _ = configure_witness(on, true)
    }),
    ("with a witness", |on| _ = add_witness(on)),
    ("with a witness, new machine", |on| {
        _ = new_machine(add_witness(on))
    }),
    ("witness away", |on| _ = with(add_witness(on), &[NoWitness])),
    ("a dead witness is to be removed", |on| {
        _ = configure_witness(with(add_witness(on), &[NoWitness]), false)
    }),
    ("crm_mon fails", |on| _ = with(on, &[Fails("crm_mon")])),
    ("crm_mon and the peer are slow", |on| {
        _ = with(on, &[Hangs("crm_mon"), NoChannel])
    }),
    ("drbdsetup fails", |on| _ = with(on, &[Fails("drbdsetup")])),
    ("drbdsetup is slow", |on| {
        _ = with(on, &[Hangs("drbdsetup")])
    }),
    ("snapd is slow", |on| _ = with(on, &[Hangs("snap")])),
    ("systemd is slow", |on| _ = with(on, &[Hangs("systemctl")])),
    ("ssh-keygen fails, peer of another pair", |on| {
        add_stranger(with(on, &[Fails("ssh-keygen")]), true)
    }),
    ("mount fails, both removed", |on| {
        with(remove(on, &[1, 0]), &[Fails("mount")])
            .world()
            .machines[0]
            .write(two_node_ha_config::PATH, &*TOML)
    }),
    ("the API fails during an upgrade", |on| {
        _ = with(on, &[NoApi, Upgrade])
    }),
];

pub fn with<'a>(on: &'a On, troubles: &[Trouble]) -> &'a On {
    on.world().troubles.extend(troubles);
    on
}

fn on_both(on: &On, change: impl Fn(&Machine)) {
    on.world().machines.iter().for_each(change);
}

/// Changes the file on both nodes. Debian enables sbd when it is installed.
fn configure_witness(on: &On, is_wanted: bool) -> &On {
    let mut toml = TOML.clone();
    if is_wanted {
        toml += &format!("[witness]\naddress = \"{}\"\n", witness::ADDRESS);
    }
    let mut world = on.world();
    world.config = parse(&toml, "", Host::Node("haone")).unwrap();
    for m in &mut world.machines {
        m.write(two_node_ha_config::PATH, &toml);
        m.write(SBD, "");
        m.sbd_enabled = true;
    }
    on
}

pub fn add_witness(on: &On) -> &On {
    typed(configure_witness(on, true), "apply --yes").unwrap();
    on
}

fn remove<'a>(on: &'a On, nodes: &[usize]) -> &'a On {
    for node in nodes {
        typed(&on.at(*node), "remove --yes").unwrap();
    }
    on.world().loaded = nodes.len() < 2;
    on
}

/// hatwo has taken over, and nothing on haone knows that.
fn left_behind(on: &On) -> &On {
    let mut world = on.world();
    world.switch_off(0);
    world.machines[0].is_on = true;
    on
}

pub fn new_machine(on: &On) -> &On {
    let mut world = on.world();
    world.switch_off(1);
    world.machines[1] = Machine::new("hatwo", &world.config);
    on
}

/// Another site's hatwo, with the same configuration, host key and key of Corosync.
fn add_stranger(on: &On, is_set_up: bool) {
    let mut world = on.world();
    let mut stranger = Machine::new("hatwo", &world.config);
    stranger.member = Some(world.config.nodes[1].address);
    if is_set_up {
        stranger.set_up(&TOML, &world.config, "theirs");
        stranger.write("/etc/corosync/authkey", "ours");
        stranger.become_part(&world.config, false, Some(1));
    }
    world.machines.push(stranger);
}

fn half_restored(on: &On) -> &On {
    on_both(on, |m| fs::write(m.paths.restoring(), "a file").unwrap());
    let mut world = on.world();
    (world.kept, world.half_restored) = (vec![world.acknowledged], true);
    on
}

/// The last restore was cut after it had started hatwo's API, which has taken writes since.
fn old_restore(on: &On) -> &On {
    fs::write(on.world().machines[0].paths.restoring(), "a file").unwrap();
    on
}

pub fn in_clear_text(on: &On) -> &On {
    for m in &mut with(on, &[ClearText]).world().machines {
        fs::remove_file(m.paths.encryption()).unwrap();
        m.kernel = Default::default();
    }
    on
}

pub fn to_another_disk(on: &On) -> &On {
    for m in &on.world().machines {
        fs::write(m.paths.accepted(), &*TOML).unwrap();
        m.write(
            two_node_ha_config::PATH,
            TOML.replace(
                "backing_file = \"/opt/drbd0-backstore",
                "backing_device = \"/dev/new",
            ),
        );
        m.write("/dev/new", vec![0; super::disk::SIZE as usize]);
    }
    on
}
