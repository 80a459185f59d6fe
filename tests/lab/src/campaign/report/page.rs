//! The page: one self-contained file, for a browser or a mail.

use super::text;
use crate::campaign::record::Record;
use std::fmt::Write as _;

const STYLE: &str = "body{font:15px/1.5 system-ui,sans-serif;margin:2rem auto;max-width:70rem;padding:0 1rem;\
color:#222;background:#fff}pre{overflow-x:auto;background:#f4f4f4;padding:1rem}h2{margin-top:2.5rem}\
section{border-top:1px solid #ccc;padding:.7rem 0}section.flaw{border-left:.4rem solid #c22;padding-left:1rem}\
svg{width:100%;height:60px;display:block}path{stroke:#c22;stroke-width:2;vector-effect:non-scaling-stroke}\
summary{cursor:pointer}td{padding-right:1rem;vertical-align:top}\
td:first-child{text-align:right;white-space:nowrap}.flaws{color:#c22}";

/// Height of the strip of writes, in its own units.
const HEIGHT: f64 = 60.0;

/// The table, and each round with its story and its writes in each second.
#[must_use]
pub fn page(records: &[Record]) -> String {
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\"><title>two-node-ha: a campaign</title>\
         <style>{STYLE}</style><h1>A campaign of {} rounds</h1><pre>{}</pre><h2>The rounds</h2>\
         <p>Each bar is a second, and as high as the writes that were acknowledged in it; each line is something \
         that happened.</p>",
        records.len(),
        escaped(&text(records))
    );
    for record in records {
        round(&mut page, record);
    }
    page + "</html>\n"
}

fn round(page: &mut String, record: &Record) {
    let flaws = record.verdict.flaws();
    let class = if flaws.is_empty() {
        ""
    } else {
        " class=\"flaw\""
    };
    let _ = write!(
        page,
        "<section{class} id=\"round-{0}\"><details{1}><summary><b>{0}</b> {2}: {3:.1} s without a write, whole \
         after {4:.1} s, {5} writes acknowledged</summary>",
        record.round,
        if flaws.is_empty() { "" } else { " open" },
        escaped(&record.faults.join(" and ")),
        record.verdict.outage,
        record.verdict.whole_after,
        record.verdict.acknowledged
    );
    for flaw in &flaws {
        let _ = write!(page, "<p class=\"flaws\">{}</p>", escaped(flaw));
    }
    page.push_str("<table>");
    for moment in &record.story {
        let _ = write!(
            page,
            "<tr><td>{:.1} s<td>{}",
            moment.at,
            escaped(&moment.what)
        );
    }
    page.push_str("</table></details>");
    strip(page, record);
    page.push_str("</section>");
}

/// The writes in each second, and a line for each moment.
fn strip(page: &mut String, record: &Record) {
    let last = record.story.last().map_or(0.0, |moment| moment.at);
    let width = last.max(record.writes.len() as f64).max(1.0);
    let most = f64::from(
        record
            .writes
            .iter()
            .copied()
            .max()
            .unwrap_or_default()
            .max(1),
    );
    let _ = write!(
        page,
        "<svg viewBox=\"0 0 {width:.0} {HEIGHT}\" preserveAspectRatio=\"none\" role=\"img\" \
         aria-label=\"writes in each second\">"
    );
    for (second, count) in record
        .writes
        .iter()
        .enumerate()
        .filter(|(_, count)| **count > 0)
    {
        let height = f64::from(*count) / most * HEIGHT;
        let _ = write!(
            page,
            "<rect x=\"{second}\" y=\"{:.1}\" width=\".9\" height=\"{height:.1}\" fill=\"#5a8\"/>",
            HEIGHT - height
        );
    }
    for moment in &record.story {
        let _ = write!(
            page,
            "<path d=\"M{:.1} 0V{HEIGHT}\"><title>{}</title></path>",
            moment.at,
            escaped(&moment.what)
        );
    }
    page.push_str("</svg>");
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::record::{Moment, Verdict};

    #[test]
    fn a_round_is_on_the_page_with_its_story_and_a_flaw_stands_out() {
        let well = Record {
            round: 4,
            faults: vec!["moved".to_owned()],
            writes: vec![3, 0, 6],
            story: vec![Moment {
                at: 1.5,
                what: "a <b> & \"c\"".to_owned(),
            }],
            ..Record::default()
        };
        let mut flawed = well.clone();
        flawed.verdict = Verdict {
            lost: vec!["key-1".to_owned()],
            ..Verdict::default()
        };
        let records = [well, flawed];
        let page = page(&records);
        assert_eq!(page.matches("a &lt;b&gt; &amp; &quot;c&quot;").count(), 4);
        assert!(!page.contains("a <b>"));
        assert_eq!(page.matches("<section class=\"flaw\"").count(), 1);
        assert!(page.contains("key-1"));
        assert_eq!(page.matches("fill=\"#5a8\"").count(), 4);
    }
}
