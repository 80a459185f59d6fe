//! A change of the cluster's configuration in the format of Pacemaker's own `crm_diff`, for `cibadmin --patch`.
//!
//! Pacemaker makes the whole change or nothing. The patch addresses single elements by their ids: other changes at the
//! same time stay, and if an element that is to be changed no longer exists, the whole patch is refused. So the patch
//! names no version of the CIB, which would be outdated as soon as any monitor ends.

use std::fmt::Write as _;

use roxmltree::Node as Element;

/// The changes of one patch.
#[derive(Default)]
pub(crate) struct Patch<'a, 'i> {
    deleted: Vec<Element<'a, 'i>>,
    modified: String,
    /// The elements to create, each as its parent and its XML text.
    created: Vec<(Element<'a, 'i>, &'a str)>,
}

impl<'a, 'i> Patch<'a, 'i> {
    /// Deletes an element with all its content. An element that is gone already is ignored.
    pub(crate) fn delete(&mut self, element: Element<'a, 'i>) {
        self.deleted.push(element);
    }

    /// Sets these attributes of an element of the CIB; its other attributes stay.
    pub(crate) fn modify(&mut self, element: Element<'_, '_>, attributes: &[(&str, &str)]) {
        let of = |name: &str| attributes.iter().find(|(other, _)| *other == name);
        let kept = element.attributes().filter(|a| of(a.name()).is_none());
        let kept = kept.map(|a| (a.name(), a.value()));
        let result: String = kept
            .chain(attributes.iter().copied())
            .map(|(name, value)| format!(" {name}=\"{}\"", escaped(value)))
            .collect();
        let list: String = attributes
            .iter()
            .map(|(name, value)| {
                let value = escaped(value);
                format!("<change-attr name=\"{name}\" operation=\"set\" value=\"{value}\"/>")
            })
            .collect();
        let _ = write!(
            self.modified,
            "<change operation=\"modify\" path=\"{}\"><change-list>{list}</change-list><change-result><{}{result}/>\
             </change-result></change>",
            path(element),
            element.tag_name().name()
        );
    }

    /// Adds an element at the end of an element of the CIB. `text` is the document that contains it.
    pub(crate) fn create(
        &mut self,
        within: Element<'a, 'i>,
        element: Element<'a, 'i>,
        text: &'a str,
    ) {
        let written = text.get(element.range()).unwrap_or_default();
        self.created.push((within, written));
    }

    /// The patch as XML. Deletions come before creations, because Pacemaker rejects duplicate ids.
    pub(crate) fn text(&self) -> String {
        let mut text = String::from("<diff format=\"2\">");
        for element in &self.deleted {
            let path = path(*element);
            let _ = write!(text, "<change operation=\"delete\" path=\"{path}\"/>");
        }
        text += &self.modified;
        for (nth, (within, written)) in self.created.iter().enumerate() {
            // Append after the remaining children. Pacemaker complains of any position but the first in an empty
            // element.
            let left = within.children().filter(Element::is_element);
            let left = left.filter(|child| !self.deleted.contains(child)).count();
            let before = self.created.iter().take(nth);
            let position = left + before.filter(|(other, _)| other == within).count();
            let path = path(*within);
            let _ = write!(
                text,
                "<change operation=\"create\" path=\"{path}\" position=\"{position}\">{written}</change>"
            );
        }
        text + "</diff>"
    }
}

/// The path of an element, in the only form of XPath that a patch may have.
fn path(element: Element<'_, '_>) -> String {
    let mut steps: Vec<_> = element
        .ancestors()
        .filter(Element::is_element)
        .map(|e| match (e.tag_name().name(), e.attribute("id")) {
            (tag, Some(id)) => format!("/{tag}[@id='{}']", escaped(id)),
            (tag, None) => format!("/{tag}"),
        })
        .collect();
    if steps.last().is_some_and(|root| root != "/cib") {
        steps.push("/cib".into());
    }
    steps.reverse();
    steps.concat()
}

/// The text for an attribute in double quotes. A parser turns white space into blanks unless it is written as a
/// reference.
pub fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\t' | '\n' | '\r' => {
                let _ = write!(out, "&#{};", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out
}
