//! Output: steps as indented text, or as JSON for tools.
//!
//! As in PostgreSQL, actual and removed rows are means over the loops of a step.

use sql_types::value::json::Json;

use super::steps::Step;
use crate::execute::Measure;
use crate::plan::Estimate;

/// Which numbers are shown.
#[derive(Clone, Copy)]
pub(super) struct Shown {
    pub(super) costs: bool,
    pub(super) actual: bool,
}

impl Shown {
    pub(super) fn text(self, step: &Step) -> Vec<String> {
        let mut lines = Vec::new();
        self.write_text(step, 0, &mut lines);
        lines
    }

    pub(super) fn json(self, step: &Step) -> String {
        Json::Array(vec![Json::object(vec![("Plan".to_owned(), self.object(step))])]).to_string()
    }

    fn write_text(self, step: &Step, depth: usize, lines: &mut Vec<String>) {
        let indent = " ".repeat(depth.saturating_sub(1) * 6 + usize::from(depth > 0) * 2);
        let arrow = if depth > 0 { "->  " } else { "" };
        let mut line = format!("{indent}{arrow}{}", step.title.as_deref().unwrap_or(step.kind));
        if let Some(Estimate { rows, startup, total }) = step.estimate.filter(|_| self.costs) {
            let width = step.width;
            line += &format!("  (cost={startup:.2}..{total:.2} rows={rows:.0} width={width})");
        }
        let measure = step.measure.filter(|_| self.actual).map(means);
        match measure {
            Some(Measure { loops: 0, .. }) => line += " (never executed)",
            Some(Measure { loops, rows, .. }) => {
                line += &format!(" (actual rows={rows} loops={loops})")
            }
            None => {}
        }
        lines.push(line);
        if let Some(Measure { spilled: spilled @ 1.., .. }) = measure {
            let name =
                if is_sort(step) { "Sort Method: external merge  Disk" } else { "Disk Usage" };
            lines.push(format!(
                "{}{name}: {}kB",
                " ".repeat(depth * 6 + 2),
                spilled.div_ceil(1024)
            ));
        }
        if let Some(Measure { removed: removed @ 1.., .. }) = measure {
            lines.push(format!("{}{}: {removed}", " ".repeat(depth * 6 + 2), removed_name(step)));
        }
        step.below.iter().for_each(|below| self.write_text(below, depth + 1, lines));
    }

    fn object(self, step: &Step) -> Json {
        let number = |text: String| Json::parse(&text).unwrap_or(Json::Null);
        let mut fields = vec![("Node Type", Json::String(step.kind.to_owned()))];
        fields
            .extend(step.properties.iter().map(|(name, text)| (*name, Json::String(text.clone()))));
        if let Some(Estimate { rows, startup, total }) = step.estimate.filter(|_| self.costs) {
            fields.push(("Startup Cost", number(format!("{startup:.2}"))));
            fields.push(("Total Cost", number(format!("{total:.2}"))));
            fields.push(("Plan Rows", number(format!("{rows:.0}"))));
            fields.push(("Plan Width", number(step.width.to_string())));
        }
        if let Some(Measure { loops, rows, removed, spilled }) =
            step.measure.filter(|_| self.actual).map(means)
        {
            let counts =
                [("Actual Rows", rows), ("Actual Loops", loops), (removed_name(step), removed)];
            fields.extend(counts.map(|(name, count)| (name, number(count.to_string()))));
            let kilobytes = number(spilled.div_ceil(1024).to_string());
            if spilled > 0 && is_sort(step) {
                fields.push(("Sort Method", Json::String("external merge".to_owned())));
                fields.push(("Sort Space Type", Json::String("Disk".to_owned())));
                fields.push(("Sort Space Used", kilobytes));
            } else if spilled > 0 {
                fields.push(("Disk Usage", kilobytes));
            }
        }
        if !step.below.is_empty() {
            let below = step.below.iter().map(|below| self.object(below));
            fields.push(("Plans", Json::Array(below.collect())));
        }
        Json::object(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

fn is_sort(step: &Step) -> bool {
    matches!(step.kind, "Sort" | "Incremental Sort")
}

fn means(Measure { loops, rows, removed, spilled }: Measure) -> Measure {
    let mean = |sum: u64| (sum + loops / 2) / loops.max(1);
    Measure { loops, rows: mean(rows), removed: mean(removed), spilled: mean(spilled) }
}

fn removed_name(step: &Step) -> &'static str {
    match step.kind {
        "Nested Loop" | "Hash Join" => "Rows Removed by Join Filter",
        _ => "Rows Removed by Filter",
    }
}
