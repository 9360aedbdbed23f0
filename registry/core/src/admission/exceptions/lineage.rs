//! The copies of a package in an image with the programs that contain them, and whether exceptions cover them all. Pure.

use std::collections::HashSet;

use super::CompiledException;
use roadstead_scanner::sbom::graph::{Graph, Node};
use roadstead_signatures::vex::Purl;

/// What a node takes in memory besides its texts and its parents.
const NODE_OVERHEAD_BYTES: usize = 800;

#[derive(Debug)]
pub struct Lineage {
    /// So many of the first nodes are the package itself.
    copies: usize,
    nodes: Vec<Node<Option<Purl>>>,
    bytes: usize,
}

impl Lineage {
    pub fn of(graph: &Graph, package: &str, version: &str) -> Self {
        let (copies, nodes) = graph.lineage(package, version);
        let of_node = |node: &Node| NODE_OVERHEAD_BYTES + node.purl.len() + size_of_val(&*node.parents);
        let bytes = package.len() + version.len() + nodes.iter().map(of_node).sum::<usize>();

        let parse = |Node { purl, parents, is_top }: Node| Node { purl: purl.parse().ok(), parents, is_top };
        Self { copies, nodes: nodes.into_iter().map(parse).collect(), bytes }
    }

    /// About how much memory it takes, with the name and the version of its package.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// One of the exceptions, if they cover all copies together.
    pub fn covered_by<'e>(&self, exceptions: &[&'e CompiledException]) -> Option<&'e CompiledException> {
        let all: Option<Vec<_>> = (0..self.copies).map(|copy| self.copy_covered_by(copy, exceptions)).collect();
        all?.first().copied()
    }

    /// Whether an exception is about at least one copy.
    pub fn matches(&self, exception: &CompiledException) -> bool {
        (0..self.copies).any(|copy| {
            let mut open = vec![copy];
            let mut seen = HashSet::from([copy]);
            while let Some(node) = open.pop() {
                if self.is_excepted(copy, node, exception) {
                    return true;
                }
                open.extend(self.nodes[node].parents.iter().filter(|parent| seen.insert(**parent)));
            }
            false
        })
    }

    /// Each way from the copy up to the image must pass a node that an exception names.
    fn copy_covered_by<'e>(&self, copy: usize, exceptions: &[&'e CompiledException]) -> Option<&'e CompiledException> {
        let mut open = vec![copy];
        let mut seen = HashSet::from([copy]);
        let mut first = None;
        while let Some(node) = open.pop() {
            match exceptions.iter().find(|exception| self.is_excepted(copy, node, exception)) {
                Some(exception) => first = first.or(Some(*exception)),
                None if self.nodes[node].is_top => return None,
                None => open.extend(self.nodes[node].parents.iter().filter(|parent| seen.insert(**parent))),
            }
        }
        first
    }

    /// Whether an exception names a copy within a node, which is that copy or contains it.
    fn is_excepted(&self, copy: usize, node: usize, exception: &CompiledException) -> bool {
        let is =
            |position: usize, wanted: &Purl| self.nodes[position].purl.as_ref().is_some_and(|own| wanted.covers(own));
        match (&exception.program, &exception.purl) {
            (Some(program), Some(package)) => is(node, program) && is(copy, package),
            (Some(whole), None) | (None, Some(whole)) => is(node, whole),
            (None, None) => true,
        }
    }
}
