//! Which backup the word `latest` means.

use two_node_ha_repository::catalog::Backup;
use two_node_ha_site::Site;
use two_node_ha_site::backup::names;

pub const LATEST: &str = "latest";

/// This node's newest regular file.
pub fn find_file(site: &Site) -> Result<std::path::PathBuf, String> {
    let directory = names::directory(site);
    names::find_newest(site)
        .map_err(|error| format!("reading {}: {error}", directory.display()))?
        .ok_or_else(|| {
            format!(
                "{} has no backup of this node. `two-node-ha restore` lists the other files; name one",
                directory.display()
            )
        })
}

/// The newest that this pair has made. A pair that has made none, as after a fire, gets one only if all are of the same pair:
/// two sites may share the repository, and the cluster's name. `all` come the oldest first.
pub fn choose(
    mut all: Vec<Backup>,
    is_own: impl Fn(&Backup) -> bool,
) -> Result<Backup, &'static str> {
    if all.iter().any(&is_own) {
        all.retain(is_own);
    }
    let newest = all
        .pop()
        .ok_or("the repository has no backup. `two-node-ha restore` lists this node's files")?;
    match all
        .iter()
        .all(|one| one.uid == newest.uid && [&*newest.site, ""].contains(&&*one.site))
    {
        true => Ok(newest),
        false => Err(
            "the repository has backups of several pairs or clusters, so `latest` could mean another's. \
             `two-node-ha restore` lists them; name one",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_is_never_a_guess_between_two_pairs_or_clusters() {
        let choose = |all: &[(&str, &str)]| {
            let all = all.iter().enumerate().map(|(at, (site, uid))| Backup {
                name: at.to_string(),
                site: site.to_string(),
                uid: uid.to_string(),
                ..Backup::default()
            });
            choose(all.collect(), |one| one.site == "own")
                .ok()
                .map(|one| one.name)
        };
        assert_eq!(
            choose(&[("own", "a"), ("own", "a"), ("other", "b")]).unwrap(),
            "1"
        );
        assert_eq!(choose(&[("", "a"), ("burnt", "a")]).unwrap(), "1");
        assert_eq!(choose(&[("burnt", "a"), ("rehearsal", "a")]), None);
        assert_eq!(choose(&[("own", "a"), ("own", "empty")]), None);
        assert_eq!(choose(&[]), None);
    }
}
