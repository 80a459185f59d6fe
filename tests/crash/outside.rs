//! The outside world of an agent on the bench: systemd, programs, the peer and Pacemaker.

use std::collections::HashMap;
use std::ffi::OsString;
use std::io::{self, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use two_node_ha_agent::daemon::Message;
use two_node_ha_agent::daemon::ports::Ports;
use two_node_ha_agent::daemon::questions::{Questions, lacks_configuration, read_report};
use two_node_ha_command::{Call, Error as CommandError, Exit, Interrupt, Output, Runner};
use two_node_ha_datastore::Datastore;
use two_node_ha_disk::effects::{self, Change};
use two_node_ha_disk::power;
use two_node_ha_host::systemd::{Error as UnitError, UnitState, Units};
use two_node_ha_node::FAILOVER_UNIT;
use two_node_ha_peer::client::{Error as PeerError, Peer, read_answer, receive_all};
use two_node_ha_peer::server;
use two_node_ha_peer::server::Agent as _;
use two_node_ha_planner::Database;
use two_node_ha_planner::machine::{Input, PeerPorts};
use two_node_ha_planner::observation::{PeerNode, Promotion};
use two_node_ha_protocol::peer::{Request, Response, VERSION};

use super::bench::{Bench, NAMES, Node};
use super::{pause, refuse, snap};

/// All interfaces of one node.
pub struct Outside {
    bench: Rc<Bench>,
    index: usize,
}

impl std::fmt::Debug for Outside {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.node().name)
    }
}

impl Outside {
    pub fn new(bench: &Rc<Bench>, index: usize) -> Self {
        Self {
            bench: Rc::clone(bench),
            index,
        }
    }

    fn node(&self) -> &Node {
        &self.bench.nodes[self.index]
    }

    fn service<'a>(&self, unit: &'a str) -> &'a str {
        if unit == two_node_ha_node::FORWARDER_UNIT {
            return unit;
        }
        unit.split('.')
            .nth(2)
            .unwrap()
            .trim_start_matches("daemon-")
    }

    /// A call of something outside, before which the power may be cut.
    fn call(&self, what: &'static str) -> io::Result<()> {
        effects::apply(Change::Other(what, Path::new("")), || Ok(()))
    }
}

fn failed(action: &'static str, unit: &str, why: &str) -> UnitError {
    UnitError::Job {
        action,
        unit: unit.into(),
        result: why.into(),
    }
}

impl Units for Outside {
    fn states(&self, units: &[String]) -> Result<HashMap<String, UnitState>, UnitError> {
        let running = self.node().running.borrow();
        let state = |unit: &String| {
            let up = if unit == FAILOVER_UNIT {
                self.node().held.borrow().is_some()
            } else {
                running.contains_key(self.service(unit))
            };
            if up {
                UnitState::Active
            } else {
                UnitState::Stopped
            }
        };
        Ok(units
            .iter()
            .map(|unit| (unit.clone(), state(unit)))
            .collect())
    }

    fn start(
        &self,
        units: &[String],
        _: Duration,
        interrupt: &Interrupt,
        _: &mut dyn FnMut(),
    ) -> Result<(), UnitError> {
        // As in systemd, a unit that fails does not keep the others from their start.
        let mut first = Ok(());
        for unit in units {
            if interrupt.is_set() {
                return Err(UnitError::Interrupted {
                    action: "start",
                    unit: unit.clone(),
                });
            }
            let started = self
                .call("start a service")
                .and_then(|()| snap::start(&self.bench, self.index, self.service(unit)));
            match refuse::as_program_error(started) {
                Err(error) => return Err(failed("start", unit, &error.to_string())),
                // systemd reports no more. The reason is in the service's own log.
                Ok(Err(_)) => first = first.and(Err(failed("start", unit, "failed"))),
                Ok(Ok(())) => {}
            }
        }
        first
    }

    fn stop(&self, units: &[String], _: Duration, _: &mut dyn FnMut()) -> Result<(), UnitError> {
        for unit in units {
            self.call("stop a service")
                .map_err(|error| failed("stop", unit, &error.to_string()))?;
            let service = self.service(unit);
            let running = self.node().running.borrow_mut().remove(service);
            let voter = running.is_some_and(|running| running.voter);
            assert!(
                !(voter && service == "k8s-dqlite"),
                "I4: k8s-dqlite was asked to stop, and hands the voter role over"
            );
            if service == "k8sd" {
                let _ = std::fs::remove_file(snap::control_socket(self.node()));
            }
        }
        Ok(())
    }

    fn kill(&self, unit: &str) {
        if self.call("kill a service").is_ok() {
            self.node().running.borrow_mut().remove(self.service(unit));
        }
    }

    fn shutting_down(&self) -> bool {
        false
    }
}

impl Runner for Outside {
    fn run(&self, call: &Call) -> Result<Output, CommandError> {
        let stdout = match call.program.to_str().unwrap() {
            "drbdsetup" => self.drbd(),
            "drbdadm" => {
                let lost = |source| CommandError::Io {
                    call: call.to_string(),
                    source,
                };
                self.drbdadm(&call.args).map_err(lost)?;
                String::new()
            }
            program => panic!("nobody knows {program}"),
        };
        Ok(Output {
            exit: Exit::Code(0),
            stdout: stdout.into_bytes(),
            stderr: Vec::new(),
        })
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        match path.to_str().unwrap() {
            "/sys/module/drbd/version" => Ok(b"9.2.14\n".to_vec()),
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }
}

impl Datastore for Outside {
    fn read(&self, _: Duration) -> Result<(), String> {
        self.call("read the datastore")
            .map_err(|error| error.to_string())?;
        snap::answers(self.node(), self.node().config.k8s.datastore())
    }

    fn reduce_members(
        &self,
        voter: &two_node_ha_config::Node,
        _: &two_node_ha_config::Node,
    ) -> Result<(), String> {
        self.call("remove a member of etcd")
            .map_err(|error| error.to_string())?;
        super::etcd::reduce(&self.bench, usize::from(voter.name == NAMES[1]))
    }

    fn k8sd(&self, _: Duration) -> Result<(), String> {
        snap::answers(self.node(), Database::K8sd)
    }

    fn sole_voter(&self, database: Database) -> Result<bool, String> {
        snap::sole_voter(self.node(), database)
    }

    fn api(&self, _: Duration) -> Result<(), String> {
        Ok(())
    }
}

impl Outside {
    /// DRBD asks the fence-peer handler when a connection ends, and the handler answers at once.
    fn drbdadm(&self, args: &[OsString]) -> io::Result<()> {
        let node = self.node();
        match args[0].to_str().unwrap() {
            "disconnect" => {
                self.call("drbdadm disconnect")?;
                node.alone.set(true);
                node.suspended.set(false);
            }
            "connect" => {
                self.call("drbdadm connect")?;
                node.alone.set(false);
            }
            command => panic!("nobody has DRBD {command}"),
        }
        Ok(())
    }

    fn drbd(&self) -> String {
        let role = |index: usize| {
            if self.bench.volume_on.get() == Some(index) {
                "Primary"
            } else {
                "Secondary"
            }
        };
        let other = Bench::other(self.index);
        let lost = ["StandAlone", "Unknown", "Off peer-disk:DUnknown"];
        let [connection, peer, replication] = if self.node().alone.get() {
            lost
        } else if self.bench.alive(other) {
            ["Connected", role(other), "Established peer-disk:UpToDate"]
        } else {
            ["Connecting", lost[1], lost[2]]
        };
        let suspended = if self.node().suspended.get() {
            "fencing"
        } else {
            "no"
        };
        format!(
            "exists resource name:r0 role:{} suspended:{suspended}\n\
             exists connection name:r0 peer-node-id:{} conn-name:{} connection:{connection} \
             role:{peer}\n\
             exists device name:r0 volume:0 minor:0 disk:UpToDate\n\
             exists peer-device name:r0 peer-node-id:{} conn-name:{} volume:0 \
             replication:{replication}\n\
             exists -\n",
            role(self.index),
            other + 1,
            NAMES[other],
            other + 1,
            NAMES[other],
        )
    }

    fn silent(&self) -> PeerError {
        PeerError::Ssh {
            host: NAMES[Bench::other(self.index)].into(),
            complaint: "no route to host".into(),
        }
    }

    /// The other node's agent answers, if there is one.
    fn ask_other(&self, request: &Request) -> Result<Response, PeerError> {
        let index = Bench::other(self.index);
        let other = &self.bench.nodes[index];
        let shared = other.shared.borrow().clone();
        let answers = self.bench.alive(index) && !pause::is_paused(index);
        let Some(shared) = shared.filter(|_| answers) else {
            return Err(self.silent());
        };
        let answer = power::as_node(index, || match request {
            // The agent's own answer would wait for its loop, which is the caller here.
            Request::StopSpare { node, epoch, .. } => {
                if shared.report().is_none() {
                    return shared.answer(request.clone());
                }
                match self.bench.stop_for(index, node, *epoch) {
                    Ok(()) => Response::Stopped,
                    Err(reason) => Response::Refused { reason },
                }
            }
            request => shared.answer(request.clone()),
        });
        if self.bench.alive(index) {
            Ok(answer)
        } else {
            Err(self.silent())
        }
    }
}

impl Peer for Outside {
    fn ask(&self, request: &Request, _: Duration) -> Result<Response, PeerError> {
        self.ask_other(request)
    }

    fn fetch(
        &self,
        request: &Request,
        directory: &Path,
        _: Duration,
    ) -> Result<Response, PeerError> {
        let index = Bench::other(self.index);
        let shared = self.bench.nodes[index].shared.borrow().clone();
        let answers = self.bench.alive(index) && !pause::is_paused(index);
        let Some(shared) = shared.filter(|_| answers) else {
            return Err(self.silent());
        };
        // The bundles are small enough for the socket's buffer.
        let (mut here, there) = UnixStream::pair().unwrap();
        serde_json::to_writer(&mut here, request).unwrap();
        here.write_all(b"\n").unwrap();
        server::serve(there, &*shared).unwrap();
        let host = NAMES[index];
        let answer = read_answer(
            host,
            "two-node-ha",
            BufReader::new(here),
            |response, stream| receive_all(host, response, stream, directory),
        )?;
        Ok(answer.unwrap())
    }
}

/// The nodes of the bench have no network between them.
impl Ports for Outside {
    fn set(&self, _: PeerPorts) {}
}

impl Questions for Outside {
    fn ask_peer(&self) {
        let answer = self.ask_other(&Request::Report { version: VERSION });
        let mine = self
            .node()
            .shared
            .borrow()
            .as_ref()
            .and_then(|s| s.report());
        let config = mine.map(|report| report.config).unwrap_or_default();
        let send_configuration = answer
            .as_ref()
            .is_ok_and(|answer| lacks_configuration(answer, &config));
        let answer = read_report(answer.map_err(|e| e.to_string()));
        self.send(Input::PeerAnswered(answer).into());
        if send_configuration {
            let version = VERSION;
            let _ = self.ask_other(&Request::Configuration { version, config });
        }
    }

    fn ask_pacemaker(&self) {
        let other = Bench::other(self.index);
        let node = if self.bench.alive(other) && !pause::is_paused(other) {
            PeerNode::Online
        } else {
            // The peer was fenced, or confirmed to be off.
            PeerNode::Down
        };
        self.send(Input::PacemakerAnswered(Ok(node)).into());
    }

    fn ask_promotion(&self, round: u64) {
        self.send(
            Input::PromotionAnswered {
                round,
                answer: Ok(Promotion::Allowed),
            }
            .into(),
        );
    }

    fn wake_peer(&self) {
        let _ = self.ask_other(&Request::Wake { version: VERSION });
    }

    fn complete_evidence(&self) {
        panic!("nobody has found a split brain");
    }

    /// The bench has no systemd journal.
    fn record_takeover(&self, _: u64) {}
    fn clear_failures(&self) {}
}

impl Outside {
    fn send(&self, message: Message) {
        let messages = self.node().messages.borrow();
        messages.as_ref().unwrap().send(message).unwrap();
    }
}
