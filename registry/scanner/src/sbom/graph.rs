//! The package URLs in a stored SBOM, and which package or program contains which.
//!
//! Trivy lists a library once for each program that has it, below that program in `dependencies`:
//! <https://github.com/aquasecurity/trivy/blob/v0.70.0/pkg/sbom/io/encode.go>

use std::collections::HashMap;

use serde::Deserialize;

use super::{Component, SbomError, decompress};

#[derive(Deserialize)]
struct Document {
    #[serde(default)]
    components: Vec<Component>,
    #[serde(default)]
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    #[serde(rename = "ref")]
    reference: String,
    #[serde(rename = "dependsOn")]
    children: Option<Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node<P = String> {
    pub purl: P,
    /// The positions of the nodes that contain it.
    pub parents: Vec<usize>,
    /// Whether the image has it outside of all other nodes.
    pub is_top: bool,
}

#[derive(Debug)]
pub struct Graph {
    nodes: Vec<Node>,
    /// By the name and the version that findings have.
    copies: HashMap<(String, String), Vec<usize>>,
}

impl Graph {
    pub fn parse(gzip: &[u8]) -> Result<Self, SbomError> {
        let Document { components, dependencies } = serde_json::from_slice(&decompress(gzip)?)?;
        let mut graph = Self { nodes: Vec::new(), copies: HashMap::new() };

        // A reference that is not unique names nothing.
        let mut positions = HashMap::<&str, Option<usize>>::new();
        for (position, component) in components.iter().enumerate() {
            positions.entry(&component.reference).and_modify(|known| *known = None).or_insert(Some(position));
            graph.copies.entry((component.full_name(), component.version.clone())).or_default().push(position);
            // A package of the operating system needs others, and does not contain them.
            let is_top = matches!(component.purl_type(), Some("deb" | "rpm" | "apk"));
            graph.nodes.push(Node { purl: component.purl.clone(), parents: Vec::new(), is_top });
        }

        let position = |reference: &String| positions.get(reference.as_str()).copied().flatten();
        for Dependency { reference, children } in &dependencies {
            for child in children.iter().flatten().filter_map(position) {
                match position(reference) {
                    Some(parent) => graph.nodes[child].parents.push(parent),
                    None => graph.nodes[child].is_top = true,
                }
            }
        }

        for node in &mut graph.nodes {
            node.is_top |= node.parents.is_empty();
        }

        Ok(graph)
    }

    /// Returns the number of copies of a package, and a smaller graph: first these copies, then what contains them.
    pub fn lineage(&self, name: &str, version: &str) -> (usize, Vec<Node>) {
        let mut order = self.copies.get(&(name.to_owned(), version.to_owned())).cloned().unwrap_or_default();
        let mut positions: HashMap<usize, usize> = order.iter().copied().zip(0..).collect();
        let copies = order.len();

        let mut nodes = Vec::new();
        while let Some(&next) = order.get(nodes.len()) {
            let Node { purl, parents, is_top } = &self.nodes[next];
            let renumber = |parent: &usize| {
                *positions.entry(*parent).or_insert_with(|| {
                    order.push(*parent);
                    order.len() - 1
                })
            };
            let parents = parents.iter().filter(|_| !is_top).map(renumber).collect();
            nodes.push(Node { purl: purl.clone(), parents, is_top: *is_top });
        }

        (copies, nodes)
    }
}
