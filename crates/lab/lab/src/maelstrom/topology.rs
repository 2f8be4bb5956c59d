//! The topologies of `broadcast`: the neighbours that each node is told after `init`.

use std::collections::BTreeMap;

use protocol::{NodeId, Parameter};
use serde_json::{Value, json};

/// Maelstrom's names. `tree` is `tree2`.
pub(crate) const TOPOLOGIES: [&str; 7] =
    ["grid", "line", "total", "tree", "tree2", "tree3", "tree4"];

pub(crate) const PARAMETER: Parameter =
    Parameter::choice("topology", &TOPOLOGIES, "the neighbours that each node is told");

/// The body of the message `topology`, for the one that these parameters name.
pub(super) fn body(nodes: u32, parameters: &BTreeMap<String, String>) -> Value {
    let name = parameters.get(PARAMETER.name).map_or(TOPOLOGIES[0], String::as_str);
    let neighbours = |own: u32| {
        let near = (0..nodes).filter(|other| are_neighbours(name, nodes, own, *other));
        (NodeId::server(own + 1), near.map(|other| NodeId::server(other + 1)).collect::<Vec<_>>())
    };
    let topology: BTreeMap<_, _> = (0..nodes).map(neighbours).collect();
    json!({"type": "topology", "msg_id": 1, "topology": topology})
}

/// Nodes count from 0. The grid is square, and a tree is filled level by level.
fn are_neighbours(topology: &str, nodes: u32, one: u32, other: u32) -> bool {
    let (low, high, width) = (one.min(other), one.max(other), (nodes - 1).isqrt() + 1);
    match topology {
        _ if low == high => false,
        "grid" => (low % width).abs_diff(high % width) + (high / width - low / width) == 1,
        "line" => high - low == 1,
        "total" => true,
        tree => (high - 1) / tree.trim_start_matches("tree").parse().unwrap_or(2) == low,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_topology_is_a_grid() {
        let grid = json!({
            "n1": ["n2", "n4"], "n2": ["n1", "n3", "n5"], "n3": ["n2"],
            "n4": ["n1", "n5"], "n5": ["n2", "n4"],
        });
        assert_eq!(body(5, &BTreeMap::new())["topology"], grid);
        assert_eq!(body(1, &BTreeMap::new())["topology"], json!({"n1": []}));
    }

    #[test]
    fn each_topology_has_its_neighbours() {
        let of_second = |name: &str| {
            let parameters = [(PARAMETER.name.to_owned(), name.to_owned())].into();
            body(7, &parameters)["topology"]["n2"].to_string().replace(['"', 'n'], "")
        };
        let expected =
            ["[1,3,5]", "[1,3]", "[1,3,4,5,6,7]", "[1,4,5]", "[1,4,5]", "[1,5,6,7]", "[1,6,7]"];
        assert_eq!(TOPOLOGIES.map(of_second), expected);
    }
}
