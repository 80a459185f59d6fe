//! How long a node of the lab may be silent before Corosync gives it up.

use serde::{Deserialize, Serialize};

/// Whose value Corosync's token has.
#[derive(Debug, Clone, Copy, Default, clap::ValueEnum, Serialize, Deserialize)]
pub enum Token {
    /// The lab's, which is long enough for a busy host
    #[default]
    Lab,
    /// The default of two-node-ha
    Product,
}

impl Token {
    /// The lab's TOML file with this token.
    #[must_use]
    pub fn apply(self, toml: &str) -> String {
        match self {
            Self::Lab => toml.to_owned(),
            Self::Product => toml.replace("\ntoken = ", "\n# token = "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_products_token_is_not_configured() {
        let is_set = |token: Token| {
            let toml = token.apply(include_str!("../../two-node-ha.toml"));
            toml.lines().any(|line| line.starts_with("token"))
        };
        assert!(is_set(Token::Lab) && !is_set(Token::Product));
    }
}
