//! Changes of etcd's members. Each function makes one attempt, and can be repeated after a failure at any point.

use std::net::{IpAddr, SocketAddr};

use super::client::{Member, MemberChange, Membership};

/// Makes the member on the voter's node the only one. `spare` is the etcd at the address `spare_at`.
pub fn reduce_to_voter(
    voter: &dyn Membership,
    spare: &dyn Membership,
    spare_at: IpAddr,
) -> Result<(), String> {
    let status = voter.status()?;
    let (kept, others) = own_and_others(voter, status.header.member)?;
    if let Some(third) = others.iter().find(|member| !is_at(member, spare_at)) {
        return Err(format!(
            "etcd has the member {:?} at {:?}, which is on neither node; `k8s remove-node` removes it",
            third.name, third.peer_urls
        ));
    }
    for other in others {
        // A leader that commits its own removal may end before the other member has learned of the commit. That member
        // would wait for a quorum for ever.
        if status.leader != kept.id {
            spare.change(MemberChange::MoveLeader(kept.id))?;
        }
        voter.change(MemberChange::Remove(other.id))?;
    }
    // This changes nothing, but is an entry in the log. etcd syncs its commit index only with the next entry, and the
    // member has to know after a kill that it is alone.
    voter.change(MemberChange::SetPeerUrls(kept.id, kept.peer_urls))
}

/// Gives a member that has moved here this node's URLs. A node that joins dials them.
pub fn advertise(voter: &dyn Membership, urls: Vec<String>) -> Result<(), String> {
    let (own, _) = own_and_others(voter, voter.status()?.header.member)?;
    if own.peer_urls == urls {
        return Ok(());
    }
    voter.change(MemberChange::SetPeerUrls(own.id, urls))
}

/// Adds a learner with these URLs, unless it exists. Returns the `--initial-cluster` with which it starts as `name`.
pub fn add_learner(voter: &dyn Membership, name: &str, urls: &[String]) -> Result<String, String> {
    let (first, others) = own_and_others(voter, voter.status()?.header.member)?;
    if !others.iter().any(|member| member.peer_urls == urls) {
        voter.change(MemberChange::AddLearner(urls.to_vec()))?;
    }
    let first = first
        .peer_urls
        .iter()
        .map(|url| format!("{}={url}", first.name));
    let all: Vec<_> = first
        .chain(urls.iter().map(|url| format!("{name}={url}")))
        .collect();
    Ok(all.join(","))
}

/// Promotes the learner once it has applied the log up to `index`. etcd itself would promote one that has only received
/// the data, and all writes would then wait while it loads.
pub fn promote(voter: &dyn Membership, learner: &dyn Membership, index: u64) -> Result<(), String> {
    let status = learner.status()?;
    if status.applied_index < index {
        return Err(format!(
            "the new member has applied {} of {index} entries",
            status.applied_index
        ));
    }
    match own_and_others(voter, status.header.member)? {
        (member, _) if member.is_learner => voter.change(MemberChange::Promote(member.id)),
        _ => Ok(()),
    }
}

/// The member with this ID, and all others.
fn own_and_others(etcd: &dyn Membership, id: u64) -> Result<(Member, Vec<Member>), String> {
    let mut members = etcd.members()?;
    let at = members.iter().position(|member| member.id == id);
    let at = at.ok_or_else(|| format!("etcd does not list the member {id:x}"))?;
    Ok((members.remove(at), members))
}

fn is_at(member: &Member, address: IpAddr) -> bool {
    member
        .peer_urls
        .iter()
        .filter_map(|url| url_address(url))
        .any(|at| at.ip() == address)
}

/// The address in a URL of etcd, if it is numeric.
pub fn url_address(url: &str) -> Option<SocketAddr> {
    url.split_once("://")?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::super::client::{Header, MemberStatus};
    use super::MemberChange::{AddLearner, MoveLeader, Promote, Remove, SetPeerUrls};
    use super::*;

    /// Members by their IDs, each at 10.0.0.ID, and the changes that each was asked for.
    struct Cluster {
        members: Vec<Member>,
        leader: u64,
        changes: RefCell<Vec<(u64, MemberChange)>>,
    }

    fn urls(id: u64) -> Vec<String> {
        vec![format!("https://10.0.0.{id}:2380")]
    }

    fn cluster(ids: &[u64], leader: u64) -> Cluster {
        let member = |&id| Member {
            id,
            name: format!("n{id}"),
            peer_urls: urls(id),
            is_learner: false,
        };
        Cluster {
            members: ids.iter().map(member).collect(),
            leader,
            changes: RefCell::default(),
        }
    }

    impl Membership for (&Cluster, u64) {
        fn status(&self) -> Result<MemberStatus, String> {
            Ok(MemberStatus {
                header: Header { member: self.1 },
                leader: self.0.leader,
                applied_index: 7,
                ..MemberStatus::default()
            })
        }

        fn members(&self) -> Result<Vec<Member>, String> {
            Ok(self.0.members.clone())
        }

        fn change(&self, change: MemberChange) -> Result<(), String> {
            self.0.changes.borrow_mut().push((self.1, change));
            Ok(())
        }
    }

    fn reduce(cluster: &Cluster) -> Result<(), String> {
        reduce_to_voter(&(cluster, 1), &(cluster, 2), [10, 0, 0, 2].into())
    }

    #[test]
    fn the_voter_leads_before_the_removal_and_writes_an_entry_after_it() {
        let all = [
            (2, MoveLeader(1)),
            (1, Remove(2)),
            (1, SetPeerUrls(1, urls(1))),
        ];
        for (done, cluster) in [cluster(&[2, 1], 2), cluster(&[1, 2], 1), cluster(&[1], 1)]
            .iter()
            .enumerate()
        {
            reduce(cluster).unwrap();
            assert_eq!(cluster.changes.take(), all[done..]);
        }
    }

    #[test]
    fn nothing_is_removed_from_a_cluster_with_a_third_node_or_without_the_voter() {
        for (ids, words) in [(&[1, 2, 3][..], "on neither node"), (&[2], "does not list")] {
            let cluster = cluster(ids, 2);
            assert!(reduce(&cluster).unwrap_err().contains(words));
            assert_eq!(cluster.changes.take(), []);
        }
    }

    #[test]
    fn only_a_member_that_has_moved_gets_new_urls() {
        let cluster = cluster(&[1], 1);
        for at in [1, 2] {
            advertise(&(&cluster, 1), urls(at)).unwrap();
        }
        assert_eq!(cluster.changes.take(), [(1, SetPeerUrls(1, urls(2)))]);
    }

    #[test]
    fn a_learner_is_added_once_and_promoted_only_when_it_has_applied_the_log() {
        let (one, mut two) = (cluster(&[1], 1), cluster(&[1, 2], 1));
        for cluster in [&one, &two] {
            let initial = add_learner(&(cluster, 1), "new", &urls(2)).unwrap();
            assert_eq!(
                initial,
                "n1=https://10.0.0.1:2380,new=https://10.0.0.2:2380"
            );
        }
        assert_eq!(one.changes.take(), [(1, AddLearner(urls(2)))]);
        promote(&(&two, 1), &(&two, 2), 7).unwrap();
        two.members[1].is_learner = true;
        promote(&(&two, 1), &(&two, 2), 8).unwrap_err();
        assert_eq!(two.changes.take(), []);
        promote(&(&two, 1), &(&two, 2), 7).unwrap();
        assert_eq!(two.changes.take(), [(1, Promote(2))]);
    }
}
