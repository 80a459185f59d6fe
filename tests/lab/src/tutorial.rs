//! The blocks of the tutorial, so that the lab types exactly those.

use crate::cluster::{NODES, Node};

const PAGE: &str = include_str!("../../../docs/tutorial.md");

/// Commands that the page says are tested.
#[derive(Debug)]
pub struct Block {
    pub node: Node,
    pub script: &'static str,
    /// What the page shows below them.
    pub output: &'static str,
}

/// The tested blocks of the step with this number.
pub fn list_blocks(step: u32) -> Vec<Block> {
    read_blocks(PAGE, step)
}

/// The same of any page. Its `hathree` is the third machine.
pub fn read_blocks(page: &'static str, step: u32) -> Vec<Block> {
    let mut sections = page.split("\n## ");
    let section = sections.find(|text| text.starts_with(&format!("{step}. ")));
    let read = |text: &'static str| {
        let (header, rest) = text.split_once('\n')?;
        let node = match header.strip_prefix("# On ")? {
            "hathree" => Node::Witness,
            name => NODES.into_iter().find(|node| node.name() == name)?,
        };
        let (script, rest) = rest.split_once("```\n")?;
        let output = rest.strip_prefix("\n```text\n").unwrap_or_default();
        let output = output.split("```").next()?;
        Some(Block {
            node,
            script,
            output,
        })
    };
    section
        .unwrap_or_default()
        .split("```sh\n")
        .filter_map(read)
        .collect()
}

impl Block {
    /// Whether the first two lines that the page shows are in this output, whatever their figures and spaces.
    pub fn is_shown_by(&self, output: &str) -> bool {
        let simplify = |text: &str| text.replace(|c: char| !c.is_alphabetic(), "");
        let mut shown = self.output.lines().take(2);
        shown.all(|line| simplify(output).contains(&simplify(line)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::readme;

    /// `--setup readme --storage` has typed them before any scenario begins.
    #[test]
    fn the_set_up_is_the_readmes_with_a_storage() {
        let blocks = [4, 5].into_iter().flat_map(list_blocks);
        let typed = Vec::from_iter(blocks.map(|block| block.script.trim().replace("sudo ", "")));
        assert_eq!(typed, readme::commands("First configuration"));
        let configuration = readme::configuration_as_written().unwrap();
        assert!(PAGE.contains(&format!("{configuration}\n[storage]\n")));
    }

    #[test]
    fn each_block_is_either_typed_or_marked_as_not_tested() {
        let typed = (4..=10).flat_map(list_blocks).count();
        let marked = PAGE
            .lines()
            .filter(|line| line.starts_with("# On ") && line.contains("(not tested"));
        assert_eq!(typed + marked.count(), PAGE.matches("```sh\n").count());
    }

    #[test]
    fn an_output_may_have_other_figures_and_no_other_words() {
        let pod = &list_blocks(8)[0];
        assert!(pod.is_shown_by("NAME NODE PHASE\nshop-1 hatwo Running"));
        assert!(!pod.is_shown_by("NAME NODE PHASE\nshop-0 haone Running"));
    }
}
