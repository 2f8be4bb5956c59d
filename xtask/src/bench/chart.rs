//! `cargo xtask bench chart`: draws the manual's charts from the kept figures, as SVG.
//!
//! Not here: measuring.

mod peers;
mod scale;

use std::process::ExitCode;

use serde_json::Value;

use super::kept_figures;
use crate::suites::Context;

/// Fails with one sentence if a figure is missing.
type Draw = fn(&Value) -> Result<String, String>;

const CHARTS: [(&str, Draw); 2] =
    [("docs/images/peers.svg", peers::chart), ("docs/images/scale.svg", scale::chart)];

const WIDTH: f64 = 720.0;

/// Runs it; words are those after `chart`.
pub(super) fn run(context: &Context, words: &[&str]) -> ExitCode {
    if !words.is_empty() {
        eprintln!("usage: cargo xtask bench chart");
        return ExitCode::from(2);
    }
    match draw_all(context) {
        Ok(()) => ExitCode::SUCCESS,
        Err(sentence) => {
            eprintln!("{sentence}");
            ExitCode::FAILURE
        }
    }
}

pub(super) fn draw_all(context: &Context) -> Result<(), String> {
    let kept = super::read(&context.root.join(kept_figures::FILE))?;
    let kept = serde_json::from_str(&kept).map_err(|error| error.to_string())?;
    CHARTS.iter().try_for_each(|(file, draw)| {
        let written = std::fs::write(context.root.join(file), draw(&kept)?);
        written.map_err(|why| format!("{file}: {why}"))
    })
}

/// A whole picture with a title and a white background.
fn picture(title: &str, height: f64, parts: Vec<String>) -> String {
    let head = vec![
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
             font-family=\"sans-serif\" font-size=\"12\">"
        ),
        format!("<title>{title}</title>"),
        r##"<rect width="100%" height="100%" fill="#fff"/>"##.to_owned(),
        text((12.0, 20.0), title, r#"font-size="14" font-weight="bold""#),
    ];
    [head, parts, vec!["</svg>\n".to_owned()]].concat().join("\n")
}

fn rectangle((x, y): (f64, f64), (width, height): (f64, f64), colour: &str) -> String {
    format!(r#"<rect x="{x:.0}" y="{y:.0}" width="{width:.0}" height="{height}" fill="{colour}"/>"#)
}

/// All words are the charts' own, and need no escaping.
fn text((x, y): (f64, f64), words: &str, attributes: &str) -> String {
    format!(r#"<text x="{x:.0}" y="{y:.0}" {attributes}>{words}</text>"#)
}

fn missing(label: &str) -> String {
    format!("{} has no figures for \"{label}\"", kept_figures::FILE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_shows_the_kept_figures_and_leaves_no_row_out() {
        let kept = serde_json::from_str(include_str!("../../benchmarks.json")).expect("JSON");
        for (file, draw) in CHARTS {
            let shown = std::fs::read_to_string(crate::workspace_root().join(file));
            assert!(draw(&kept).ok() == shown.ok(), "run cargo xtask bench chart for {file}");
            let refusal = draw(&Value::Null).expect_err("a loss is not left out silently");
            assert!(refusal.contains("has no figures for"), "{refusal}");
        }
    }
}
