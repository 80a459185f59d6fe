//! Makes a spare's standing from the answers of the voter and of k8sd.

use std::time::{Duration, Instant};

use two_node_ha_planner::observation::Standing;

/// How long k8sd may take to open its database before it is reported.
pub(super) const K8SD_START: Duration = Duration::from_secs(60);

/// The answers since the spare has started.
#[derive(Debug, Default)]
pub(super) struct Inquiry {
    /// The voter's last answer.
    is_member: Option<bool>,
    k8sd_unready_since: Option<Instant>,
}

impl Inquiry {
    /// Whether all is well, so that nothing has to be asked again.
    pub(super) fn is_closed(&self) -> bool {
        self.is_member == Some(true) && self.k8sd_unready_since.is_none()
    }

    /// Takes the answer of k8sd, if the snap has one, and asks the voter unless all is well. A "yes" alone does not
    /// close the matter, because the voter's list is up to half a minute old.
    pub(super) fn advance(
        &mut self,
        k8sd: Option<Result<(), String>>,
        ask_voter: impl FnOnce() -> Result<bool, String>,
        now: Instant,
    ) -> Standing {
        let since = self.k8sd_unready_since.unwrap_or(now);
        self.k8sd_unready_since = matches!(k8sd, Some(Err(_))).then_some(since);
        if !self.is_closed() {
            match ask_voter() {
                Ok(is_member) => self.is_member = Some(is_member),
                // A k8sd that has opened the voter's database was let in as a member. That is the only answer under
                // a voter of the oldest versions, whose bundle has no list.
                Err(why) if self.is_member.is_none() && k8sd != Some(Ok(())) => {
                    return Standing::Unconfirmed(why);
                }
                Err(why) => tracing::debug!(why, "the voter does not name its members"),
            }
        }
        match k8sd {
            _ if self.is_member == Some(false) => Standing::Removed,
            Some(Err(why)) if now - since >= K8SD_START => Standing::WithoutK8sd(why),
            Some(_) | None => Standing::Good,
        }
    }
}
