//! Whether systemd-networkd takes an address of DRBD or Corosync away with a link's carrier.

use std::fs;
use std::path::Path;

use two_node_ha_host::shell::quoted;
use two_node_ha_network as network;
use two_node_ha_network::Interface;

use super::{Finding, Node};

const CHECK: &str = "carrier";

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let links = node.paths.at(Path::new("/run/systemd/netif/links"));
    let Some(own) = node
        .config
        .this_node()
        .filter(|_| links.exists())
        .map(|this| this.addresses())
    else {
        return Vec::new();
    };
    let check = |link: &Interface| {
        link.list_addresses().find(|ip| own.contains(ip))?;
        check_link(
            node,
            &link.name,
            &fs::read_to_string(links.join(link.index.to_string())).ok()?,
        )
    };
    match network::list(&network::Kernel) {
        Ok(all) => all.iter().filter_map(check).collect(),
        Err(error) => vec![Finding::unanswered(CHECK, &error.to_string())],
    }
}

/// The last value of a key, as systemd takes it.
fn read_key<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let mut values = text.lines().filter_map(|line| {
        line.trim()
            .strip_prefix(key)?
            .trim_start()
            .strip_prefix('=')
    });
    values
        .next_back()
        .map(|value| value.trim().trim_matches('"'))
}

/// `state` is networkd's file about the link. `None` if it does not manage that.
fn check_link(node: &Node<'_>, link: &str, state: &str) -> Option<Finding> {
    let file = read_key(state, "NETWORK_FILE")?;
    let files = [file].into_iter().chain(
        read_key(state, "NETWORK_FILE_DROPINS")
            .unwrap_or_default()
            .split(':'),
    );
    let settings: String = files
        .filter_map(|file| fs::read_to_string(node.paths.at(Path::new(file))).ok())
        .map(|text| text + "\n")
        .collect();
    let keeps = read_key(&settings, "IgnoreCarrierLoss")
        .or_else(|| read_key(&settings, "ConfigureWithoutCarrier"));
    if matches!(keeps, Some("yes" | "true" | "on" | "1" | "infinity")) {
        return Some(Finding::good(
            CHECK,
            format!("{link} keeps its address without one"),
        ));
    }
    let remedy = match file
        .strip_prefix("/run/systemd/network/10-netplan-")
        .and_then(|rest| rest.strip_suffix(".network"))
    {
        Some(id) => format!(
            "netplan set {} && netplan apply",
            quoted(&format!(
                "ethernets.{}.ignore-carrier=true",
                id.replace('.', "\\.")
            ))
        ),
        None => format!(
            "add ConfigureWithoutCarrier=yes and IgnoreCarrierLoss=yes below [Network] in {file}; then networkctl reload"
        ),
    };
    let found = format!(
        "{link} loses its address with the carrier, so DRBD and Corosync take longer to recover from a pulled cable"
    );
    Some(Finding::warning(CHECK, found, remedy))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_site::testing::watchdog::write;

    use super::super::tests::with_node;
    use super::*;

    #[test]
    fn a_link_that_would_lose_its_address_gets_the_line_for_netplan() {
        const FILE: &str = "run/systemd/network/10-netplan-lan.network";
        for (settings, drop_in, loses) in [
            ("#ConfigureWithoutCarrier=yes", "", true),
            ("ConfigureWithoutCarrier=yes", "", false),
            ("ConfigureWithoutCarrier=yes", "IgnoreCarrierLoss=3s", true),
            ("", "IgnoreCarrierLoss = true\r\n", false),
        ] {
            let remedy = with_node(&Scripted::new(), |root, node| {
                write(root, FILE, settings);
                write(root, "more", drop_in);
                check_link(
                    node,
                    "eno1",
                    &format!("NETWORK_FILE=/{FILE}\nNETWORK_FILE_DROPINS=\"/more\"\n"),
                )
                .unwrap()
                .remedy
            });
            assert_eq!(
                remedy.is_some_and(|line| line.contains("ethernets.lan.ignore-carrier=true")),
                loses,
                "{settings} {drop_in}"
            );
        }
    }
}
