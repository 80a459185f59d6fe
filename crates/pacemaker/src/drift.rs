//! The individual differences between the cluster's configuration and the wanted one, shown to the operator for
//! confirmation.

use roxmltree::Node as Element;

/// An element or value that is missing, differs, or has to be deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drift {
    /// The resource or constraint that the difference belongs to; `None` for a property of the cluster.
    pub owner: Option<String>,
    /// What differs, such as `options` or `timeout of start`, or a fixed phrase if it is the whole element.
    pub what: String,
    /// The current value; `None` if there is none.
    pub now: Option<String>,
    /// The wanted value; `None` for a deletion, or when a whole element is added.
    pub wanted: Option<String>,
    /// Whether the entry is deleted: an earlier configuration had it.
    pub surplus: bool,
    /// Whether Pacemaker restarts a resource for the change, and with it all that depends on the resource.
    pub restarts: bool,
    /// Whether the values are parameters of a fence device, which may be secrets.
    pub hidden: bool,
}

impl Drift {
    /// Whether this is a whole resource, constraint or fencing level.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.owner.is_some() && self.what == WHOLE
    }

    /// An element of the CIB that is to be deleted.
    pub(crate) fn surplus(element: Element<'_, '_>) -> Self {
        let holds = element.descendants().any(carries_datastore);
        let found = of(element, element.attribute("value"), None, None);
        Self {
            surplus: true,
            restarts: holds || found.restarts,
            ..found
        }
    }
}

/// Whether the datastore stops when this element, a primitive, does.
pub(crate) fn carries_datastore(element: Element<'_, '_>) -> bool {
    element.has_tag_name("primitive")
        && element.attribute("class") != Some("stonith")
        && element.attribute("type") != Some("IPaddr2")
}

/// [`Drift::what`] of a whole element.
const WHOLE: &str = "the whole of it";

/// A difference in an element, or in one of its attributes.
pub(crate) fn of(
    element: Element<'_, '_>,
    now: Option<&str>,
    wanted: Option<&str>,
    attribute: Option<&str>,
) -> Drift {
    const OWNERS: [&str; 8] = [
        "primitive",
        "clone",
        "master",
        "group",
        "rsc_colocation",
        "rsc_order",
        "rsc_location",
        "fencing-level",
    ];
    let owner = element
        .ancestors()
        .find(|ancestor| OWNERS.contains(&ancestor.tag_name().name()));
    let id = owner.and_then(|owner| owner.attribute("id"));
    let named = |name: &str| element.attribute(name).unwrap_or_default().to_owned();
    let what = match (element.tag_name().name(), attribute) {
        ("nvpair", _) => named("name"),
        ("op", Some(attribute)) => format!("{attribute} of {}", named("name")),
        ("op", None) if named("name") == "monitor" => {
            format!("monitor every {}", named("interval"))
        }
        ("op", None) => format!("the operation {}", named("name")),
        (_, Some(attribute)) => attribute.to_owned(),
        (_, None) if owner == Some(element) => WHOLE.to_owned(),
        (tag, None) => tag.to_owned(),
    };
    let parameters = element
        .ancestors()
        .any(|ancestor| ancestor.has_tag_name("instance_attributes"));
    let primitive = owner.filter(|owner| owner.has_tag_name("primitive"));
    let fencing = primitive.is_some_and(|p| p.attribute("class") == Some("stonith"));
    let exists = now.is_some() || attribute.is_some() || owner != Some(element);
    Drift {
        owner: id.map(str::to_owned),
        what,
        now: now.map(str::to_owned),
        wanted: wanted.map(str::to_owned),
        surplus: false,
        restarts: exists
            && primitive.is_some_and(carries_datastore)
            && (parameters || primitive == Some(element)),
        // Pacemaker's own parameters, such as a delay, are no secrets.
        hidden: fencing && parameters && !named("name").starts_with("pcmk_"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::change;

    fn drift(cib: &str, wanted: &str) -> Result<Vec<Drift>, crate::Error> {
        change(cib, wanted).map(|change| change.drifts)
    }

    const WANTED: &str = r#"<configuration>
      <crm_config><cluster_property_set id="options">
        <nvpair id="options-stonith" name="stonith-enabled" value="true"/>
      </cluster_property_set></crm_config>
      <resources>
        <primitive id="fs_res" class="ocf" provider="heartbeat" type="Filesystem">
          <instance_attributes id="fs-i"><nvpair id="fs-o" name="options" value="nodev"/></instance_attributes>
          <operations><op id="fs-start" name="start" interval="0s" timeout="60s"/></operations>
        </primitive>
        <primitive id="off" class="stonith" type="fence_x">
          <instance_attributes id="off-i"><nvpair id="off-p" name="passwd" value="secret"/></instance_attributes>
        </primitive>
      </resources>
    </configuration>"#;

    fn changed(from: &str, to: &str) -> Vec<Drift> {
        assert!(WANTED.contains(from), "{from}");
        drift(&WANTED.replace(from, to), WANTED).unwrap()
    }

    #[test]
    fn a_cib_with_all_that_is_wanted_and_more_has_no_drift() {
        assert_eq!(drift(WANTED, WANTED).unwrap(), []);
        let more = r#"<primitive id="other" class="ocf" type="x"/></resources>"#;
        assert_eq!(changed("</resources>", more), []);
    }

    #[test]
    fn each_value_is_named_with_its_resource_and_whether_that_is_restarted_for_it() {
        let one = |from, to| {
            let [one] = <[Drift; 1]>::try_from(changed(from, to)).unwrap();
            (
                one.owner.unwrap_or_default(),
                one.what,
                one.now,
                one.restarts,
            )
        };
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(
            one("value=\"nodev\"", "value=\"\""),
            ("fs_res".into(), "options".into(), some(""), true)
        );
        assert_eq!(
            one("timeout=\"60s\"", "timeout=\"20s\""),
            (
                "fs_res".into(),
                "timeout of start".into(),
                some("20s"),
                false
            )
        );
        assert_eq!(
            one("value=\"true\"", "value=\"false\""),
            (
                String::new(),
                "stonith-enabled".into(),
                some("false"),
                false
            )
        );
        let gone = r#"<nvpair id="fs-o" name="options" value="nodev"/>"#;
        assert_eq!(
            one(gone, ""),
            ("fs_res".into(), "options".into(), None, true)
        );
    }

    #[test]
    fn a_resource_that_is_not_there_is_one_difference_and_restarts_nothing() {
        let empty = "<configuration><resources/></configuration>";
        let all = drift(empty, WANTED).unwrap();
        let whole = |drift: &Drift| (drift.owner.clone().unwrap_or_default(), drift.restarts);
        let all: Vec<_> = all.iter().map(whole).collect();
        assert_eq!(
            all,
            [
                (String::new(), false),
                ("fs_res".to_owned(), false),
                ("off".to_owned(), false)
            ]
        );
    }

    #[test]
    fn a_fence_devices_parameter_is_hidden() {
        let all = changed("value=\"secret\"", "value=\"older\"");
        assert!(all.iter().all(|drift| drift.hidden && !drift.restarts));
        assert_eq!(all.len(), 1);
    }
}
