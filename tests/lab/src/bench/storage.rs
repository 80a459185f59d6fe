//! Measures what the storage costs the datastore's takeover, and how soon PostgreSQL follows.

use super::datastores::whole;
use super::takeover::{bring_back, machine};
use crate::application::api::Api;
use crate::application::{self, Clerk, shop};
use crate::client::Lab;
use crate::demo::writer::Writer;
use crate::journal::epoch;
use crate::places::Places;
use crate::scenario::{SETTLE, storage_stale};
use crate::{agent, artefacts, form, up};
use anyhow::{Context, Result};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Case {
    Without,
    Claims(u32),
    Resync,
}

pub fn run(places: &Places, plan: &up::Plan, runs: u32) -> Result<()> {
    let lab = up::bring(places, plan)?;
    measure(&lab, runs).inspect_err(|_| artefacts::collect(&lab, "bench"))
}

fn measure(lab: &Lab, runs: u32) -> Result<()> {
    form::first_start(lab)?;
    let (mut claims, mut without) = (1, None);
    let mut table =
        format!("median seconds of {runs}   cut to first write   ratio   then to the first row\n");
    for case in [
        Case::Without,
        Case::Claims(2),
        Case::Resync,
        Case::Claims(200),
    ] {
        if let Case::Claims(wanted) = case {
            application::settle(lab)?;
            let api = Api::of(lab, agent::voter(lab, SETTLE)?)?;
            let names: Vec<_> = (claims..wanted).map(|n| format!("claim-{n}")).collect();
            names.iter().try_for_each(|name| {
                api.send("POST", shop::CLAIMS, &shop::claim(name, "512Ki"))
                    .map(drop)
            })?;
            names
                .iter()
                .try_for_each(|name| shop::wait_for_size(api, name, "512Ki").map(drop))?;
            claims = wanted;
        }
        let all = (0..runs)
            .map(|_| cut(lab, case))
            .collect::<Result<Vec<_>>>()?;
        let write = median(all.iter().map(|one| one.0)).context("no run")?;
        let row = median(all.iter().filter_map(|one| one.1))
            .map_or("-".into(), |row| format!("{row:.1}"));
        table += &format!(
            "{:<20}{write:>20.1}{:>8.2}{row:>24}\n",
            format!("{case:?}"),
            write / *without.get_or_insert(write)
        );
        println!("\n{table}{}", machine());
    }
    Ok(())
}

fn median(all: impl Iterator<Item = f64>) -> Option<f64> {
    let mut all: Vec<_> = all.collect();
    all.sort_by(f64::total_cmp);
    all.get(all.len() / 2).copied()
}

/// Returns the seconds from a power cut of the voter to the API's first write, and from that to the first row.
fn cut(lab: &Lab, case: Case) -> Result<(f64, Option<f64>)> {
    match case {
        Case::Without => application::settle_without_storage(lab)?,
        _ => application::settle(lab)?,
    }
    let voter = whole(lab)?;
    let survivor = voter.peer();
    let clerk = matches!(case, Case::Claims(_))
        .then(|| Clerk::start(lab))
        .transpose()?;
    if case == Case::Resync {
        storage_stale::begin_slow_resync(lab, voter)?;
    }
    let status = lab.status()?;
    let writer = Writer::faithful(
        status.supervisor,
        &format!("cut{}", status.fencings.len()),
        survivor,
    );
    writer.wait_count(10, SETTLE)?;
    let cut = lab.cut(voter)?;
    let write = epoch(writer.wait_after(cut, SETTLE)?.acked);
    drop(writer.stop());
    let row = clerk
        .map(|clerk| {
            clerk
                .wait_for_row(survivor, cut)
                .and_then(|row| clerk.finish(lab).map(|_| epoch(row) - write))
        })
        .transpose()?;
    eprintln!("measured: {case:?} {:.1} {row:.1?}", write - epoch(cut));
    if case == Case::Resync {
        lab.sh(survivor, "crm_resource --wait; drbdadm adjust r1", SETTLE)?;
    }
    bring_back(lab, voter)?;
    whole(lab)?;
    Ok((write - epoch(cut), row))
}
