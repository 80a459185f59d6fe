//! A takeover as a self-contained SVG, for a report.

use std::fmt::Write as _;

use crate::{Component, Takeover};

/// Sizes in pixels.
const WIDTH: f64 = 1000.0;
const MARGIN: f64 = 16.0;
const TOP: f64 = 70.0;
const ROW: f64 = 22.0;
/// The beginning and the end of the time axis. The rest of the width is for the texts beside the bars.
const LEFT: f64 = 120.0;
const RIGHT: f64 = 640.0;

/// A colour-blind-safe palette (Okabe and Ito), dark enough for a white background.
const fn colour(who: Component) -> &'static str {
    match who {
        Component::Corosync => "#cc79a7",
        Component::Pacemaker => "#d55e00",
        Component::Drbd => "#0072b2",
        Component::FileSystem => "#56b4e9",
        Component::TwoNodeHa => "#009e73",
        Component::K8sDqlite | Component::Etcd => "#e69f00",
        Component::Kubernetes => "#000000",
    }
}

/// Draws one bar per milestone, spanning the time since the previous one. `began` is the takeover's start time,
/// formatted in the reader's time zone.
#[must_use]
pub fn picture(takeover: &Takeover, began: &str) -> String {
    let rows = takeover.waits().count() as f64 * ROW;
    let height = TOP + rows + MARGIN;
    let scale = (RIGHT - LEFT) / takeover.span().max(0.001);
    let x = |at: f64| LEFT + at * scale;
    let both = takeover.of_both();
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
         font-family=\"sans-serif\" font-size=\"13\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n\
         <text x=\"{MARGIN}\" y=\"28\" font-size=\"17\">{}</text>\n",
        escaped(&takeover.title(began))
    );
    let step = step(takeover.span());
    let mut tick = 0.0;
    while tick <= takeover.span() {
        let at = x(tick);
        // Writing to a string cannot fail.
        let _ = writeln!(
            svg,
            "<path d=\"M{at:.1} {:.0}V{:.0}\" stroke=\"#ddd\"/><text x=\"{at:.1}\" y=\"{:.0}\" \
             text-anchor=\"middle\" fill=\"#666\">{tick} s</text>",
            TOP - 8.0,
            TOP + rows,
            TOP - 14.0,
        );
        tick += step;
    }
    let mut y = TOP;
    for (moment, at, waited) in takeover.waits() {
        let node = if both {
            format!("{}: ", moment.node)
        } else {
            String::new()
        };
        let weight = if takeover.is_long(waited) {
            "bold"
        } else {
            "normal"
        };
        let _ = writeln!(
            svg,
            "<text x=\"{:.0}\" y=\"{:.0}\" text-anchor=\"end\" fill=\"{colour}\">{}</text>\
             <rect x=\"{:.1}\" y=\"{:.0}\" width=\"{:.1}\" height=\"{:.0}\" fill=\"{colour}\"/>\
             <text x=\"{:.1}\" y=\"{:.0}\" font-weight=\"{weight}\">{}</text>",
            LEFT - 10.0,
            y + 15.0,
            moment.who.name(),
            x(at - waited),
            y + 4.0,
            (waited * scale).max(2.0),
            ROW - 8.0,
            x(at) + 8.0,
            y + 15.0,
            escaped(&format!("{waited:.1} s: {node}{}", moment.what)),
            colour = colour(moment.who),
        );
        y += ROW;
    }
    svg.push_str("</svg>\n");
    svg
}

/// Seconds between two lines of the grid: 1, 2 or 5 times a power of ten, so that there are 5 to 12 lines.
fn step(seconds: f64) -> f64 {
    let mut step = 0.1;
    for factor in [2.0, 2.5, 2.0].into_iter().cycle() {
        if seconds / step <= 12.0 {
            break;
        }
        step *= factor;
    }
    step
}

/// Escapes text for XML.
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_grid_has_round_steps() {
        for (seconds, want) in [
            (0.0, 0.1),
            (1.2, 0.1),
            (10.0, 1.0),
            (43.0, 5.0),
            (700.0, 100.0),
        ] {
            let step = step(seconds);
            assert!((step - want).abs() < 1e-9, "{seconds} s: {step}");
        }
    }
}
