//! The owner and the mode that a claim asks for. Kubernetes applies no `fsGroup` to a `hostPath`.

use serde::{Deserialize, Serialize};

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
