//! The links between the Markdown pages, as a forge follows them.

use std::fs;
use std::path::{Path, PathBuf};

use two_node_ha_docs::{read, repository};

fn list_pages() -> Vec<PathBuf> {
    let folders = ["", "docs", "docs/guides", "docs/man"].into_iter();
    let entries = folders.flat_map(|folder| fs::read_dir(repository().join(folder)).unwrap());
    let files = entries.map(|entry| entry.unwrap().path());
    files
        .filter(|file| file.extension() == Some("md".as_ref()))
        .collect()
}

/// The lines outside fenced code.
fn read_prose(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).unwrap();
    let outside = text.split("\n```").step_by(2);
    outside.flat_map(str::lines).map(String::from).collect()
}

fn name_anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase();
    title
        .replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "")
        .replace(' ', "-")
}

fn find_fault(page: &Path, link: &str) -> Option<&'static str> {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = match file {
        "" => page.to_owned(),
        _ => page.parent().unwrap().join(file),
    };
    if !target.exists() {
        return Some("no such file");
    }
    let is_meant = |line: &String| line.starts_with('#') && name_anchor(line) == anchor;
    (!anchor.is_empty() && !read_prose(&target).iter().any(is_meant)).then_some("no such heading")
}

#[test]
fn every_link_leads_to_a_file_and_a_heading_that_exist() {
    let (mut faults, mut count) = (Vec::new(), 0);
    for page in list_pages() {
        for line in read_prose(&page) {
            let links = line
                .split("](")
                .skip(1)
                .filter_map(|rest| rest.split(')').next());
            for link in links.filter(|link| !link.contains("://")) {
                count += 1;
                let fault = find_fault(&page, link);
                faults.extend(fault.map(|fault| format!("{}: {link}: {fault}", page.display())));
            }
        }
    }
    assert!(
        count > 500 && faults.is_empty(),
        "{count} links: {faults:#?}"
    );
}

#[test]
fn a_missing_file_and_a_missing_heading_are_found() {
    let readme = repository().join("README.md");
    assert_eq!(find_fault(&readme, "docs/limits.md#requirements"), None);
    assert_eq!(find_fault(&readme, "docs/limit.md"), Some("no such file"));
    assert_eq!(
        find_fault(&readme, "docs/limits.md#requirement"),
        Some("no such heading")
    );
}

#[test]
fn every_page_is_in_the_manuals_contents_and_in_the_sites_menu() {
    let (contents, menu) = (read("docs/README.md"), read("mkdocs.yml"));
    for page in list_pages() {
        let name = page.strip_prefix(repository()).unwrap().to_str().unwrap();
        assert!(
            menu.contains(&format!(" {name}\n")),
            "mkdocs.yml lacks {name}"
        );
        let link = name
            .strip_prefix("docs/")
            .map_or(format!("(../{name})"), |name| format!("({name})"));
        assert!(
            name.ends_with("README.md") || contents.contains(&link),
            "docs/README.md lacks {name}"
        );
    }
}
