//! Something that is wrong. `status`, `doctor`, `notify` and the metrics show one list of these, and whether the spare
//! can take over follows from that list.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};

/// What a text puts before the name of an entry of the runbook, which ends with a quote.
const SEE: &str = "see two-node-ha-runbook(7), \"";

/// What a condition means for the pair. The worst sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", from = "String")]
pub enum Severity {
    /// A person has to act now.
    Blocked,
    /// The node cannot take over. On the voter, the list shows that as a warning.
    Degraded,
    /// An answer is missing, without which no takeover is promised.
    Unknown,
    /// The spare can take over all the same.
    Warning,
    /// It passes by itself.
    Busy,
}

impl Severity {
    /// The name in JSON and in the metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Blocked => "blocked",
            Self::Degraded => "degraded",
            Self::Unknown => "unknown",
            Self::Warning => "warning",
            Self::Busy => "busy",
        }
    }
}

/// A severity of a later version counts as [`Severity::Unknown`].
impl From<String> for Severity {
    fn from(name: String) -> Self {
        [Self::Blocked, Self::Degraded, Self::Warning, Self::Busy]
            .into_iter()
            .find(|severity| severity.name() == name)
            .unwrap_or(Self::Unknown)
    }
}

/// What all conditions of one id share. Each constructor takes the id and the entry of the runbook. Both are written as
/// literals, by which the tests find every kind in the sources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Kind {
    id: &'static str,
    severity: Severity,
    runbook: &'static str,
}

impl Kind {
    const fn new(id: &'static str, severity: Severity, runbook: &'static str) -> Self {
        Self {
            id,
            severity,
            runbook,
        }
    }

    /// A kind with [`Severity::Blocked`].
    #[must_use]
    pub const fn blocked(id: &'static str, runbook: &'static str) -> Self {
        Self::new(id, Severity::Blocked, runbook)
    }

    /// A kind with [`Severity::Degraded`].
    #[must_use]
    pub const fn degraded(id: &'static str, runbook: &'static str) -> Self {
        Self::new(id, Severity::Degraded, runbook)
    }

    /// A kind with [`Severity::Unknown`].
    #[must_use]
    pub const fn unknown(id: &'static str, runbook: &'static str) -> Self {
        Self::new(id, Severity::Unknown, runbook)
    }

    /// A kind with [`Severity::Warning`].
    #[must_use]
    pub const fn warning(id: &'static str, runbook: &'static str) -> Self {
        Self::new(id, Severity::Warning, runbook)
    }

    /// A kind with [`Severity::Busy`].
    #[must_use]
    pub const fn busy(id: &'static str, runbook: &'static str) -> Self {
        Self::new(id, Severity::Busy, runbook)
    }

    /// A condition of this kind. If `what` ends with an entry of the runbook, that replaces the kind's.
    pub fn raise(self, what: impl Into<String>) -> Condition {
        let (what, entry) = split_entry(what.into());
        Condition {
            id: self.id.into(),
            severity: self.severity,
            node: None,
            what,
            remedy: None,
            runbook: entry.map_or(self.runbook.into(), Cow::Owned),
        }
    }
}

/// One thing that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Condition {
    /// The name of its kind. Scripts and alerts depend on it.
    pub id: Cow<'static, str>,
    /// What it means for the pair.
    pub severity: Severity,
    /// The node that it concerns; `None` for both. An agent leaves it out, and means its own node.
    pub node: Option<String>,
    /// What is wrong. It begins with the [`headline`](Self::headline).
    pub what: String,
    /// What to type.
    pub remedy: Option<String>,
    /// The entry of the runbook.
    pub runbook: Cow<'static, str>,
}

impl Condition {
    /// Adds what to type. If that ends with an entry of the runbook, it replaces the kind's.
    #[must_use]
    pub fn with_remedy(mut self, remedy: impl Into<String>) -> Self {
        let (remedy, entry) = split_entry(remedy.into());
        self.remedy = Some(remedy).filter(|remedy| !remedy.is_empty());
        self.runbook = entry.map_or(self.runbook, Cow::Owned);
        self
    }

    /// Names the node that it concerns.
    #[must_use]
    pub fn on(mut self, node: &str) -> Self {
        self.node = Some(node.to_owned());
        self
    }

    /// Whether it is of this kind.
    #[must_use]
    pub fn is(&self, kind: Kind) -> bool {
        self.id == kind.id
    }

    /// What is wrong, up to the first colon: for the first line of `status`.
    #[must_use]
    pub fn headline(&self) -> &str {
        self.what.split(": ").next().unwrap_or_default()
    }

    /// What is wrong, behind the name of its node.
    #[must_use]
    pub fn describe(&self) -> String {
        match &self.node {
            Some(node) => format!("{node}: {}", self.what),
            None => self.what.clone(),
        }
    }

    /// Where to read more.
    #[must_use]
    pub fn reference(&self) -> String {
        format!("{SEE}{}\"", self.runbook)
    }

    /// What to type, and where to read more.
    #[must_use]
    pub fn advice(&self) -> String {
        match &self.remedy {
            Some(remedy) => format!("{remedy}; {}", self.reference()),
            None => self.reference(),
        }
    }
}

/// One line with everything but the node, as the journal and the field `warnings` have it.
impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.what, self.advice())
    }
}

/// Takes a reference to the runbook off the end of a text, and returns the rest and the entry's name.
fn split_entry(text: String) -> (String, Option<String>) {
    let parts = text
        .strip_suffix('"')
        .and_then(|text| text.rsplit_once(SEE));
    match parts.filter(|(_, entry)| !entry.contains('"')) {
        Some((rest, entry)) => (
            rest.trim_end_matches([' ', ';']).to_owned(),
            Some(entry.to_owned()),
        ),
        None => (text, None),
    }
}

/// The condition with this id, for a test. A test in `tests/docs` requires such a call for each kind.
///
/// # Panics
/// If there is none.
#[cfg(any(test, feature = "world"))]
#[track_caller]
pub fn expect_raised(id: &str, all: &[Condition]) -> Condition {
    match all.iter().find(|condition| condition.id == id) {
        Some(condition) => condition.clone(),
        None => panic!("{id} is not among {all:#?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: Kind = Kind::new("id", Severity::Warning, "General");

    #[test]
    fn an_entry_at_the_end_of_a_text_is_named_once_and_replaces_that_of_the_kind() {
        let special = format!("type this; {SEE}Special\"");
        let condition = KIND.raise("it burns: at the back").with_remedy(&special);
        assert_eq!(condition.runbook, "Special");
        assert_eq!(condition.headline(), "it burns");
        assert_eq!(
            condition.to_string(),
            format!("it burns: at the back; {special}")
        );
        assert_eq!(KIND.raise(&special).to_string(), special);
        let quoted = format!("{SEE}Other\", and \"this\"");
        assert_eq!(KIND.raise(&quoted).what, quoted);
    }

    #[test]
    fn a_severity_of_a_later_version_promises_no_takeover() {
        let read = |json: &str| serde_json::from_str::<Severity>(json).unwrap();
        assert_eq!(read("\"doomed\""), Severity::Unknown);
        for severity in [Severity::Blocked, Severity::Degraded, Severity::Busy] {
            assert_eq!(read(&serde_json::to_string(&severity).unwrap()), severity);
        }
    }
}
