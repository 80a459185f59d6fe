//! The first page of help, with the commands in groups. clap has headings only for options.

use std::fmt::Write as _;

use clap::Command;
use two_node_ha_site::output::wrapped;

/// Every command that is not hidden, in the order in which a pair meets them.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Set up", &["check", "init", "apply", "render", "peer"]),
    (
        "Look",
        &["status", "doctor", "plan", "timeline", "metrics", "notify"],
    ),
    (
        "Planned work",
        &[
            "move",
            "maintenance",
            "refresh",
            "backup",
            "claims",
            "snapshots",
            "verify",
            "drill",
            "rotate",
            "readdress",
            "clean",
        ],
    ),
    (
        "When something is wrong",
        &[
            "alone",
            "clear",
            "replace",
            "restore",
            "compact",
            "split-brain",
            "copies",
            "raft",
        ],
    ),
    ("Leave", &["remove", "purge"]),
];

const NAME_WIDTH: usize = 13;
const WIDTH: usize = 80;

/// The command line with that page.
pub fn grouped(line: Command) -> Command {
    let heading = *line.get_styles().get_header();
    let mut page = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (group, names) in GROUPS {
        let _ = writeln!(page, "\n{heading}{group}:{heading:#}");
        for name in names {
            let about = line.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(
                page,
                "  {name:<NAME_WIDTH$}{}",
                wrapped(&about, WIDTH, NAME_WIDTH + 2)
            );
        }
    }
    let _ = write!(
        page,
        "\n{heading}Options:{heading:#}\n{{options}}\n\n`two-node-ha help COMMAND` says more, and has examples.\nThe voter is the node that runs the datastore; the other node is the spare.\nIn trouble, begin with `two-node-ha status`."
    );
    line.help_template(page)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn each_command_for_people_is_in_one_group() {
        let line = crate::Cli::command();
        let shown = line.get_subcommands().filter(|one| !one.is_hide_set());
        let mut shown: Vec<_> = shown.map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        shown.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, shown);
    }

    #[test]
    fn each_summary_begins_with_an_imperative() {
        let mut left = vec![crate::Cli::command()];
        while let Some(parent) = left.pop() {
            for one in parent.get_subcommands().filter(|one| !one.is_hide_set()) {
                let about = one.get_about().unwrap().to_string();
                let first = about.split([' ', ',']).next().unwrap();
                let is_other =
                    first.ends_with('s') || ["The", "What", "Whether", "A"].contains(&first);
                assert!(!is_other, "{}: {about}", one.get_name());
                left.push(one.clone());
            }
        }
    }
}
