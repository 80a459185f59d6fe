//! The owner and the mode that a claim asks for, and the group that its pods ask for.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// A pod's `fsGroup`, which the kubelet applies to no `hostPath`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FsGroup {
    /// Its number.
    pub group: u32,
    /// The users of the pod's containers. It is empty if the pod leaves one to the image, or has root, who may become any user.
    pub users: BTreeSet<u32>,
}

impl FsGroup {
    /// The mode for a file of this owner, as the kubelet would set it. But the pod's own files keep their permissions: the pod
    /// may run already, and PostgreSQL refuses a directory that its group can write to. If its users are not known, any
    /// private file may be its own.
    #[must_use]
    pub fn widen_mode(&self, owner: u32, mode: u32, is_directory: bool) -> u32 {
        let is_own = self.users.contains(&owner)
            || owner == self.group
            || self.users.is_empty() && mode & 0o040 == 0;
        mode | match (is_own, is_directory) {
            (true, true) => 0o2000,
            (true, false) => 0,
            (false, true) => 0o2770,
            (false, false) => 0o660,
        }
    }
}

/// What is set on the top directory of a claim.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// User and group.
    pub owner: Option<(u32, u32)>,
    /// As for chmod(2).
    pub mode: Option<u32>,
}

impl Access {
    /// Reads the two annotations. `None` if one is not valid.
    #[must_use]
    pub fn parse(owner: Option<&str>, mode: Option<&str>) -> Option<Self> {
        let read = |text: &str, radix, largest| {
            u32::from_str_radix(text, radix)
                .ok()
                .filter(|number| *number <= largest && !text.starts_with('+'))
        };
        let mut access = Self::default();
        if let Some(owner) = owner.map(str::trim) {
            let (user, group) = owner.split_once(':').unwrap_or((owner, owner));
            access.owner = Some((
                read(user, 10, u32::MAX - 1)?,
                read(group, 10, u32::MAX - 1)?,
            ));
        }
        if let Some(mode) = mode {
            access.mode = Some(read(mode.trim(), 8, 0o7777)?);
        }
        Some(access)
    }

    /// Whether nothing is asked for.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_file_that_may_be_the_pods_own_secret_is_opened_to_its_group() {
        let widen = |users: &[u32], owner, mode| {
            FsGroup {
                group: 7,
                users: users.iter().copied().collect(),
            }
            .widen_mode(owner, mode, false)
        };
        assert_eq!(
            [
                widen(&[5], 5, 0o640),
                widen(&[5], 7, 0o600),
                widen(&[], 6, 0o600)
            ],
            [0o640, 0o600, 0o600]
        );
        assert_eq!(
            [widen(&[5], 6, 0o600), widen(&[], 0, 0o644)],
            [0o660, 0o664]
        );
    }

    #[test]
    fn only_numbers_that_the_kernel_takes_as_they_are_pass() {
        let both = Access {
            owner: Some((999, 26)),
            mode: Some(0o2770),
        };
        assert_eq!(Access::parse(Some("999:26\n"), Some("02770")), Some(both));
        assert_eq!(Access::parse(Some("7"), None).unwrap().owner, Some((7, 7)));
        for owner in ["", "postgres", "1:", ":1", "-1", "4294967295", "1:2:3"] {
            assert_eq!(Access::parse(Some(owner), None), None, "{owner}");
        }
        for mode in ["", "u+w", "+7", "0780", "17777"] {
            assert_eq!(Access::parse(None, Some(mode)), None, "{mode}");
        }
    }
}
