//! The PersistentVolume that an import, an export or a restore takes from a claim. It is saved under another name first.
//! That object is an import's only record, and later the way to have the old data deleted.

use http::Method;
use serde_json::{Value, json};
use two_node_ha_planner::claims::Claim;

use super::api::{self, Api, ApiError};
use super::claim::{self, VOLUMES, reference};
use super::metadata::{each, text};

const RAWFILE: &str = "rawfile.csi.openebs.io";
const RAWFILE_DIRECTORY: &str = "/var/snap/k8s/common/rawfile-storage";
const NODE: &str = "two-node-ha/import-node";
const POLICY: &str = "persistentVolumeReclaimPolicy";
const PATH: &str = "/spec/hostPath/path";
pub const RETAIN: &str = "Retain";
/// On a saved volume, which is always retained: the policy of the original.
const SAVED_POLICY: &str = "two-node-ha/saved-policy";
/// On a volume that [`remove`] has begun with: the policy that it had until then.
const REMOVED_POLICY: &str = "two-node-ha/removed-policy";
/// Precedes the path of a volume that a restore has saved. The agent renames no directory that a volume names.
const NOWHERE: &str = "/nonexistent";

/// Where the files are on their node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// A directory, or a device with a file system.
    Path(String),
    /// A file with a file system.
    Image(String),
    /// A directory on the storage, which may be empty.
    Claim(String),
}

impl Place {
    pub fn path(&self) -> &str {
        let (Self::Path(path) | Self::Image(path) | Self::Claim(path)) = self;
        path
    }
}

/// The whole object.
#[derive(Debug, Clone)]
pub struct Source(Value);

/// Onto the storage, or off it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Import,
    Export,
}

impl Direction {
    /// The name under which a claim's old volume is saved.
    pub fn name_saved(self, claim: &Claim) -> String {
        match self {
            Self::Import => format!("imported-{}", claim.uid),
            Self::Export => format!("exported-{}", claim.uid),
        }
    }
}

impl Source {
    pub fn read(api: &dyn Api, name: &str) -> Result<Option<Self>, ApiError> {
        match api::read(api, &format!("{VOLUMES}/{name}"), &[]) {
            Err(error) if error.status == Some(404) => Ok(None),
            found => found.map(|object| Some(Self(object))),
        }
    }

    /// `None` for a kind of volume that cannot be imported.
    pub fn locate(&self, api: &dyn Api) -> Result<Option<Place>, ApiError> {
        let spec = &self.0["spec"];
        if spec["volumeMode"] == "Block" {
            return Ok(None);
        } else if spec["csi"]["driver"] != RAWFILE {
            let path = spec["hostPath"]["path"]
                .as_str()
                .or(spec["local"]["path"].as_str());
            return Ok(path
                .filter(|path| path.starts_with('/'))
                .map(|path| Place::Path(path.into())));
        }
        let sets: Vec<Value> = api::list(api, "/apis/apps/v1/daemonsets")?;
        let directory = sets
            .iter()
            .filter(|set| text(&set["metadata"]["name"]).contains("rawfile"))
            .flat_map(|set| each(&set["spec"]["template"]["spec"]["volumes"]))
            .find(|volume| volume["name"] == "data-dir")
            .and_then(|volume| volume["hostPath"]["path"].as_str());
        Ok(Some(Place::Image(format!(
            "{}/{}/disk.img",
            directory.unwrap_or(RAWFILE_DIRECTORY),
            text(&spec["csi"]["volumeHandle"])
        ))))
    }

    /// The node that [`Self::save`] was given.
    pub fn read_node(&self) -> Option<&str> {
        self.read_annotation(NODE)
    }

    fn read_annotation(&self, key: &str) -> Option<&str> {
        self.0["metadata"]["annotations"][key].as_str()
    }

    /// Whether it is terminating, or [`remove`] was interrupted.
    pub fn is_being_removed(&self) -> bool {
        !self.0["metadata"]["deletionTimestamp"].is_null()
            || self.read_annotation(REMOVED_POLICY).is_some()
    }

    /// Saves it as a released volume, with the node that has its files.
    pub fn save(
        &self,
        api: &dyn Api,
        name: &str,
        claim: &Claim,
        node: &str,
    ) -> Result<(), ApiError> {
        remove(api, name)?;
        let mut saved = self.copy_released(name, claim);
        saved["metadata"]["annotations"][NODE] = node.into();
        api.change(Method::POST, VOLUMES, &saved)
    }

    /// Makes a saved volume the claim's own again, as it was. If the claim has been deleted meanwhile, the volume is
    /// retained: the policy Delete would have its data deleted at once.
    pub fn put_back(&self, api: &dyn Api, claim: &Claim) -> Result<(), ApiError> {
        let mut own = self.copy(&claim.volume, claim);
        let stays = |now: &Claim| now.uid == claim.uid && !now.is_terminating;
        if claim::list(api)?.iter().any(stays) {
            own["spec"][POLICY] = self.read_annotation(SAVED_POLICY).unwrap_or(RETAIN).into();
        }
        api.change(Method::POST, VOLUMES, &own)
    }

    /// Gives the claim a volume like this one of another claim, which has the same data. A directory without an affinity
    /// has that data only on `node`.
    pub fn hand_over(
        &self,
        api: &dyn Api,
        claim: &Claim,
        policy: &str,
        node: &str,
    ) -> Result<(), ApiError> {
        let mut new = self.copy(&claim.volume, claim);
        let spec = &mut new["spec"];
        spec[POLICY] = policy.into();
        if !spec["hostPath"].is_null() && spec["nodeAffinity"].is_null() {
            let there =
                json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
            spec["nodeAffinity"] =
                json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [there]}]}});
        }
        api.change(Method::POST, VOLUMES, &new)
    }

    pub fn class(&self) -> String {
        text(&self.0["spec"]["storageClassName"])
    }

    pub fn policy(&self) -> String {
        text(&self.0["spec"][POLICY])
    }

    fn read_policy_before_removal(&self) -> String {
        (self.read_annotation(REMOVED_POLICY)).map_or_else(|| self.policy(), Into::into)
    }

    fn copy_released(&self, name: &str, claim: &Claim) -> Value {
        let mut saved = self.copy(name, claim);
        saved["spec"]["claimRef"]["uid"] = "imported".into();
        saved["metadata"]["annotations"][SAVED_POLICY] = self.read_policy_before_removal().into();
        saved
    }

    fn copy(&self, name: &str, claim: &Claim) -> Value {
        let mut notes = self.0["metadata"]["annotations"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        notes.retain(|key, _| ![NODE, SAVED_POLICY, REMOVED_POLICY].contains(&key.as_str()));
        let mut copy = json!({"metadata": {"name": name, "labels": self.0["metadata"]["labels"], "annotations": notes}, "spec": self.0["spec"]});
        copy["spec"]["claimRef"] = reference(claim);
        copy["spec"][POLICY] = RETAIN.into();
        copy
    }
}

fn name_set_aside(claim: &Claim) -> String {
    format!("restoring-{}", claim.uid)
}

/// Saves and removes the claim's volume until [`bring_back`]. The claim's directory can be renamed meanwhile.
pub fn set_aside(api: &dyn Api, claim: &Claim) -> Result<(), ApiError> {
    let Some(volume) = Source::read(api, &claim.volume)? else {
        return Ok(());
    };
    let name = name_set_aside(claim);
    remove(api, &name)?;
    let mut saved = volume.copy_released(&name, claim);
    if let Some(Value::String(path)) = saved.pointer_mut(PATH) {
        path.insert_str(0, NOWHERE);
    }
    api.change(Method::POST, VOLUMES, &saved)?;
    remove(api, &claim.volume)
}

/// Undoes [`set_aside`], also one that was interrupted. Returns whether the claim's volume had been set aside.
pub fn bring_back(api: &dyn Api, claim: &Claim) -> Result<bool, ApiError> {
    if Source::read(api, &claim.volume)?.is_some_and(|own| own.is_being_removed()) {
        set_aside(api, claim)?;
    }
    let name = name_set_aside(claim);
    let Some(mut saved) = Source::read(api, &name)? else {
        return Ok(false);
    };
    if let Some(Value::String(path)) = saved.0.pointer_mut(PATH) {
        *path = path.trim_start_matches(NOWHERE).into();
    }
    if Source::read(api, &claim.volume)?.is_none() {
        saved.put_back(api, claim)?;
    }
    remove(api, &name).map(|()| true)
}

pub fn set_policy(api: &dyn Api, name: &str, policy: &str) -> Result<(), ApiError> {
    let patch = json!({"spec": {POLICY: policy}});
    api.change(Method::PATCH, &format!("{VOLUMES}/{name}"), &patch)
}

/// Removes the object of a volume, also of a bound one, so that no provisioner deletes its data.
pub fn remove(api: &dyn Api, name: &str) -> Result<(), ApiError> {
    let Some(volume) = Source::read(api, name)? else {
        return Ok(());
    };
    let (path, uid) = (format!("{VOLUMES}/{name}"), &volume.0["metadata"]["uid"]);
    let notes = json!({REMOVED_POLICY: volume.read_policy_before_removal()});
    api.change(
        Method::PATCH,
        &path,
        &json!({"metadata": {"uid": uid, "annotations": notes}, "spec": {POLICY: RETAIN}}),
    )?;
    api.change(
        Method::DELETE,
        &path,
        &json!({"preconditions": {"uid": uid}}),
    )?;
    match api.change(
        Method::PATCH,
        &path,
        &json!({"metadata": {"uid": uid, "finalizers": null}}),
    ) {
        Err(error) if error.status == Some(404) => Ok(()),
        done => done,
    }
}
