//! Checks that each relative link in a Markdown file leads to a file, and to a heading if it names one.

use std::fs;
use std::path::Path;

use crate::tidy::{assert_no_violations, read_files_with_extension, repo_root};

/// The lines outside code blocks.
fn lines_outside_code(page: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    page.lines().filter(move |line| {
        in_code ^= line.trim_start().starts_with("```");
        !in_code
    })
}

/// The targets of a page's relative links.
fn relative_links(page: &str) -> impl Iterator<Item = &str> {
    let links = lines_outside_code(page).flat_map(|line| line.split("](").skip(1));
    let links = links.filter_map(|rest| Some(rest.split_once(')')?.0));
    links.filter(|link| !link.contains("://"))
}

/// Whether `page` has a heading with this anchor. Anchors are derived from headings in the same way as on GitHub.
fn has_anchor(page: &str, anchor: &str) -> bool {
    let headings = lines_outside_code(page).filter(|line| line.starts_with('#'));
    let mut anchors = headings.map(|heading| {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = title
            .chars()
            .filter(|character| character.is_alphanumeric() || "-_ ".contains(*character));
        kept.collect::<String>().replace(' ', "-")
    });
    anchors.any(|found| found == anchor)
}

#[test]
fn all_relative_links_resolve() {
    let mut checked = 0;
    let mut broken = Vec::new();
    for (path, page) in read_files_with_extension("md") {
        for link in relative_links(&page) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => repo_root().join(&path),
                file => repo_root().join(Path::new(&path).with_file_name(file)),
            };
            let resolves = match anchor {
                "" => target.exists(),
                anchor => fs::read_to_string(target).is_ok_and(|page| has_anchor(&page, anchor)),
            };
            checked += 1;
            if !resolves {
                broken.push(format!("{path}: {link}"));
            }
        }
    }
    assert!(checked > 100, "only {checked} links were found");
    assert_no_violations("broken links", broken);
}

#[test]
fn runbook_links_only_to_packaged_files() {
    let runbook = fs::read_to_string(repo_root().join("deploy/runbook.md")).unwrap();
    // The files that `deploy/debian/build` installs next to the runbook. The empty name is a link within the runbook.
    let installed = ["", "runbook.sh", "config/node.toml"];

    let files = relative_links(&runbook).map(|link| link.split('#').next().unwrap());
    let missing = files.filter(|file| !installed.contains(file));

    assert_no_violations(
        "links to files outside the package",
        missing.map(str::to_owned).collect(),
    );
}
