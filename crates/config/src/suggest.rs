//! Suggestions for mistyped names: "did you mean".

/// The candidate that `word` most likely was meant to be, if any is close enough.
pub(crate) fn closest<'a>(
    word: &str,
    candidates: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let word = normal(word);
    // At most a third of the letters may be wrong. Beyond that, a suggestion misleads.
    let limit = (word.chars().count() / 3).max(1);
    candidates
        // Swapping two adjacent letters, the most common typo, counts as one edit.
        .map(|c| (strsim::osa_distance(&word, &normal(c)), c))
        .filter(|(d, _)| *d <= limit)
        .min_by_key(|(d, _)| *d)
        .map(|(_, c)| c)
}

/// `MountPoint`, `mount-point` and `mount_point` are one word.
fn normal(word: &str) -> String {
    word.chars()
        .take(64)
        .filter(|c| !matches!(c, '_' | '-' | ' '))
        .flat_map(char::to_lowercase)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORDS: [&str; 4] = ["mount_point", "mount_options", "resource", "size"];

    fn suggest(word: &str) -> Option<&'static str> {
        closest(word, WORDS.into_iter())
    }

    #[test]
    fn mistakes_are_recognised() {
        assert_eq!(suggest("mount_pont"), Some("mount_point"));
        assert_eq!(suggest("mountpoint"), Some("mount_point"));
        assert_eq!(suggest("MountPoint"), Some("mount_point"));
        assert_eq!(suggest("mount-option"), Some("mount_options"));
        assert_eq!(suggest("seiz"), None);
        assert_eq!(suggest("szie"), Some("size"));
    }

    #[test]
    fn a_different_word_gets_no_suggestion() {
        assert_eq!(suggest("colour"), None);
        assert_eq!(suggest(""), None);
    }
}
