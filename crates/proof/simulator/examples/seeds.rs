//! Seeds without any bug, one after the other, and what they went through.
//!
//! `cargo run --release -p simulator --example seeds -- FROM TO [PROFILE] [FEATURE…]`: as
//! `quorate sim` does, with the whole table of marks. With features, every seed exercises these and
//! no others. Of several seeds, only those that fail are listed.

use simulator::{Feature, FeatureDraw, Options, Profile, ThresholdChoice, run_seeds};

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |place: usize| arguments.get(place).and_then(|text| text.parse::<u64>().ok());
    let (Some(from), Some(to)) = (number(0), number(1)) else {
        return eprintln!("say FROM and TO");
    };
    let wanted = arguments.get(2).map_or("swarm", String::as_str);
    let profile =
        Profile::ALL.iter().find(|(name, _)| *name == wanted).map(|(_, profile)| *profile);
    let Some(profile) = profile else { return eprintln!("there is no profile {wanted}") };
    let named = |name: &String| Feature::all().find(|one| format!("{one:?}") == *name);
    let features = arguments.get(3..).filter(|names| !names.is_empty());
    let features = features.map(|names| names.iter().filter_map(named).collect());
    let (thresholds, draw) = (ThresholdChoice::Drawn, FeatureDraw::All);
    let options = Options { profile, features, thresholds, draw, ..Options::default() };
    let totals = run_seeds(from..to, &options, |report| {
        if report.violation.is_some() || to == from + 1 {
            println!("{report}");
        }
    });
    println!("{}{totals}", totals.marks.table());
    println!("crossed: {:?}\nno seed crossed: {:?}", totals.crossings, totals.never_crossed());
}
