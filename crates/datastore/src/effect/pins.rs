//! Counts the pins of the volume, which no kernel does in a test.

use std::cell::Cell;

thread_local! {
    static PINS: Cell<usize> = const { Cell::new(0) };
}

/// A pin of the current thread.
#[derive(Debug)]
pub struct Counted(());

impl Counted {
    pub fn one() -> Self {
        PINS.set(PINS.get() + 1);
        Self(())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        PINS.set(PINS.get() - 1);
    }
}

/// Whether the current test thread pins the volume.
pub fn pinned() -> bool {
    PINS.get() > 0
}
