//! A value that is kept between the changes that its source reports.
//!
//! A source that samples can miss a state that lasts only a moment. So a value is kept once two readings agree on it.

use std::sync::Mutex;

use crate::thread::locked;

#[derive(Debug)]
pub struct Part<T>(Mutex<Kept<T>>);

#[derive(Debug)]
struct Kept<T> {
    is_followed: bool,
    changes: u64,
    /// The last reading since the last change, and whether the one before it was the same.
    value: Option<(T, bool)>,
}

impl<T> Default for Part<T> {
    fn default() -> Self {
        Self(Mutex::new(Kept {
            is_followed: false,
            changes: 0,
            value: None,
        }))
    }
}

impl<T: Clone + PartialEq> Part<T> {
    /// The source has begun, or has reported a change. It will report the next one.
    pub fn note_change(&self) {
        self.forget(true);
    }

    /// The source has ended.
    pub fn note_loss(&self) {
        self.forget(false);
    }

    fn forget(&self, is_followed: bool) {
        let mut kept = locked(&self.0);
        (kept.is_followed, kept.changes, kept.value) = (is_followed, kept.changes + 1, None);
    }

    pub fn read<E>(&self, ask: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let before = match &*locked(&self.0) {
            Kept {
                value: Some((value, true)),
                ..
            } => return Ok(value.clone()),
            kept => kept.changes,
        };
        let value = ask()?;
        let mut kept = locked(&self.0);
        if kept.is_followed && kept.changes == before {
            let is_same = kept.value.take().is_some_and(|(last, _)| last == value);
            kept.value = Some((value.clone(), is_same));
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_lasts_only_until_its_source_reports_a_change_or_ends() {
        let part = Part::default();
        let read = |now: Result<u8, ()>| part.read(|| now);
        let is_kept = |value| [value, value, 0].map(Ok).map(read)[2] == Ok(value);
        assert!(!is_kept(1));
        part.note_change();
        assert_eq!([Err(()), Ok(2), Ok(3)].map(read), [Err(()), Ok(2), Ok(3)]);
        assert!(is_kept(4));
        part.note_change();
        assert!(is_kept(5));
        part.note_loss();
        assert_eq!(read(Err(())), Err(()));
        assert!(!is_kept(6));
    }

    #[test]
    fn an_answer_that_a_change_has_overtaken_is_not_kept() {
        let part = Part::default();
        part.note_change();
        let overtaken = || {
            part.note_change();
            Ok::<_, ()>(1)
        };
        assert_eq!(part.read(overtaken), Ok(1));
        assert_eq!(part.read(|| Ok::<_, ()>(1)), Ok(1));
        assert_eq!(part.read(|| Ok::<_, ()>(2)), Ok(2));
    }
}
