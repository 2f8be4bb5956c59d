//! The table of addresses that `quorate dev` prints: a row for each listener, a column for each
//! node.

use clients::client_protocols::CLIENT_PROTOCOLS;

use crate::member_process::MemberSpec;

/// Nodes that do not fit into this many characters continue in another table.
const LINE_WIDTH: usize = 100;
const GAP: usize = 2;

/// A node that lacks a listener has a dash in its row.
pub(crate) fn address_table(nodes: &[&MemberSpec]) -> String {
    let address = |node: &MemberSpec, listener: &str| {
        let mut addresses = node.addresses.by_name();
        addresses.find(|(name, _)| *name == listener).map(|(_, address)| address.to_owned())
    };
    let listeners = CLIENT_PROTOCOLS.iter().map(|protocol| protocol.name).chain(["peer", "admin"]);
    let listeners: Vec<&str> =
        listeners.filter(|name| nodes.iter().any(|node| address(node, name).is_some())).collect();
    let labels = padded("LISTENER", listeners.iter().map(|name| (*name).to_owned()));
    let mut tables: Vec<Vec<String>> = Vec::new();
    for node in nodes {
        let cells = listeners.iter().map(|name| address(node, name).unwrap_or_else(|| "-".into()));
        let column = padded(&node.name, cells);
        let fits = |rows: &Vec<String>| rows[0].len() + column[0].len() <= LINE_WIDTH + GAP;
        let mut rows = tables.pop_if(|rows| fits(rows)).unwrap_or_else(|| labels.clone());
        rows.iter_mut().zip(&column).for_each(|(row, cell)| row.push_str(cell));
        tables.push(rows);
    }
    let text =
        |rows: &Vec<String>| rows.iter().map(|row| row.trim_end()).collect::<Vec<_>>().join("\n");
    tables.iter().map(text).collect::<Vec<_>>().join("\n\n")
}

/// The cells of a column, all equally wide and followed by the gap.
fn padded(heading: &str, cells: impl Iterator<Item = String>) -> Vec<String> {
    let cells: Vec<String> = [heading.to_owned()].into_iter().chain(cells).collect();
    let width = cells.iter().map(|cell| cell.chars().count()).max().unwrap_or(0) + GAP;
    cells.iter().map(|cell| format!("{cell:width$}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local_member::LocalMember;

    fn nodes(count: usize) -> Vec<MemberSpec> {
        let node = |number| {
            let LocalMember { name, addresses } = LocalMember::planned(number, 0).expect("a place");
            let (data_dir, initial_cluster) = (name.clone().into(), Vec::new());
            MemberSpec { name, addresses, data_dir, initial_cluster, certificates: None }
        };
        (1..=count).map(node).collect()
    }

    #[test]
    fn each_node_has_a_column() {
        let mut nodes = nodes(2);
        nodes[0].addresses.clients[1].clear();
        let table = address_table(&nodes.iter().collect::<Vec<_>>());
        let expected = [
            "LISTENER       n1              n2",
            "etcd           127.0.0.1:2379  127.0.0.1:12379",
            "kafka          -               127.0.0.1:19092",
        ];
        assert_eq!(table.lines().take(3).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn many_nodes_keep_all_addresses_within_the_width() {
        let nodes = nodes(7);
        let table = address_table(&nodes.iter().collect::<Vec<_>>());
        assert!(table.lines().all(|line| line.len() <= LINE_WIDTH), "{table}");
        assert_eq!(table.matches("LISTENER").count(), 2, "{table}");
        for (_, address) in nodes.iter().flat_map(|node| node.addresses.by_name()) {
            assert!(table.split_whitespace().any(|cell| cell == address), "{address}: {table}");
        }
    }
}
