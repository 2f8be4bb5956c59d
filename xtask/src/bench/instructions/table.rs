//! The committed counts of instructions, and their comparison with measured ones.

/// A load may differ from the table by less than this. Less fails too, so that gains are kept.
const TOLERANCE_PERCENT: u64 = 3;

/// Instructions of the front end and of the applier.
pub(super) type Counts = [u64; 2];

pub(super) fn render(loads: &[(&str, Counts)]) -> String {
    let title = format!("{:<24}{:>12}{:>12}\n", "# for one request", "front-end", "applier");
    let line = |(load, [front_end, applier]): &(&str, Counts)| {
        format!("{load:<24}{front_end:>12}{applier:>12}\n")
    };
    std::iter::once(title).chain(loads.iter().map(line)).collect()
}

/// One sentence for each load whose sum is not the table's.
pub(super) fn differences(table: &str, loads: &[(&str, Counts)]) -> Vec<String> {
    let differs = |(load, counts): &(&str, Counts)| {
        let Some(listed) = listed(table, load) else {
            return Some(format!("{load} is not in the table"));
        };
        let measured: u64 = counts.iter().sum();
        let is_other = 100 * listed.abs_diff(measured) >= TOLERANCE_PERCENT * listed;
        is_other.then(|| format!("{load} went from {listed} to {measured}"))
    };
    loads.iter().filter_map(differs).collect()
}

/// The sum of a load's line.
fn listed(table: &str, load: &str) -> Option<u64> {
    let counts = table.lines().find_map(|line| line.strip_prefix(load)?.strip_prefix(' '))?;
    counts.split_whitespace().map(|count| count.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_per_cent_more_or_less_are_a_difference() {
        let table = render(&[("set-pipelined", [1, 1]), ("set", [400, 600])]);
        let of = |applier| differences(&table, &[("set", [400, applier])]);
        assert!(of(629).is_empty() && of(571).is_empty());
        assert_eq!(of(630), ["set went from 1000 to 1030"]);
        assert_eq!(of(570), ["set went from 1000 to 970"]);
        assert_eq!(differences(&table, &[("get", [1, 0])]), ["get is not in the table"]);
    }
}
