//! The lines of gauges.

use std::fmt::{Display, Write as _};

/// The output buffer.
pub(super) struct Text(pub(super) String);

impl Text {
    /// Writes a gauge without labels, or nothing if the value is unknown.
    pub(super) fn value(&mut self, name: &str, help: &str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.head(name, help);
            let _ = writeln!(self.0, "two_node_ha_{name} {value}");
        }
    }

    /// Writes a gauge that is 1 or 0.
    pub(super) fn flag(&mut self, name: &str, help: &str, is: Option<bool>) {
        self.value(name, help, is.map(u8::from));
    }

    /// Writes a gauge with one sample per label value. The values are written unescaped.
    pub(super) fn family<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        samples: [(&str, u8); N],
    ) {
        self.head(name, help);
        for (of, value) in samples {
            let _ = writeln!(self.0, "two_node_ha_{name}{{{label}=\"{of}\"}} {value}");
        }
    }

    /// Writes a gauge with one series for each state, 1 or 0.
    pub(super) fn states<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        states: [(&str, bool); N],
    ) {
        let samples = states.map(|(state, is)| (state, u8::from(is)));
        self.family(name, help, label, samples);
    }

    pub(super) fn head(&mut self, name: &str, help: &str) {
        let _ = writeln!(
            self.0,
            "# HELP two_node_ha_{name} {help}\n# TYPE two_node_ha_{name} gauge"
        );
    }
}

/// The text as the value of a label.
pub(super) fn make_plain(text: &str) -> String {
    text.replace(|c: char| c.is_control() || c == '"' || c == '\\', " ")
}
