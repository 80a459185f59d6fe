//! Which claims of a backup or a snapshot a person means.

use two_node_ha_repository::manifest::Manifest;
use two_node_ha_repository::shorten;
use two_node_ha_site::table::{size, table};

use super::Wanted;

/// All, if `names` is empty. `origin` is as for [`Wanted::new`].
pub fn choose<'a>(
    origin: &str,
    manifest: &'a Manifest,
    names: &[String],
    new_name: Option<&str>,
) -> Result<Vec<Wanted<'a>>, String> {
    if let Some(name) = names
        .iter()
        .find(|name| !manifest.claims.iter().any(|one| one.claim == **name))
    {
        return Err(format!("it has no claim {name}"));
    }
    let new_name = match (new_name, names) {
        (None, _) => None,
        (Some(name), [_]) if name.contains('/') => Some(name.to_owned()),
        (Some(name), [old]) => old
            .split_once('/')
            .map(|(namespace, _)| format!("{namespace}/{name}")),
        _ => return Err("--as takes one --claim".into()),
    };
    let chosen = manifest
        .claims
        .iter()
        .filter(|one| names.is_empty() || names.contains(&one.claim));
    Ok(chosen
        .map(|saved| Wanted::new(origin, saved, new_name.as_deref()))
        .collect())
}

/// `what` is the word for their origin.
pub fn show(what: &str, wanted: &[Wanted<'_>], manifest: &Manifest, is_new: bool) {
    let rows = wanted.iter().map(|one| {
        [
            one.name.clone(),
            one.saved.files.to_string(),
            size(one.saved.bytes),
            size(one.saved.size),
        ]
    });
    out!("{}", table(["CLAIM", "FILES", "USED", "SIZE"], rows));
    for (claim, why) in &manifest.missing {
        errln!("warning: the {what} LACKS {claim}: {}", shorten(why));
    }
    if is_new {
        outln!(
            "This claim is created with the {what}'s files. The original and its pods are not touched."
        );
    } else {
        outln!(
            "These claims get the {what}'s files, and their pods restart, whatever their disruption budgets say. What they have now is kept."
        );
    }
}
