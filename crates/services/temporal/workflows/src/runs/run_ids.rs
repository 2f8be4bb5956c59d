//! The ids of runs: UUIDs of version 7 that contain the run's number, so that no record has to lead
//! from one to the other.

/// The id of a run that was created at this date.
pub(crate) fn run_id(created_ms: u64, run: u64) -> String {
    let high = created_ms << 16 | 0x7000 | run >> 52;
    let low = 1 << 63 | run & ((1 << 52) - 1);
    let (a, b, c) = (high >> 32, high >> 16 & 0xffff, high & 0xffff);
    format!("{a:08x}-{b:04x}-{c:04x}-{:04x}-{:012x}", low >> 48, low & 0xffff_ffff_ffff)
}

/// When the run was created, and its number. `None` if it is no id of a run.
pub(crate) fn parse(id: &str) -> Option<(u64, u64)> {
    let is_uuid = id.len() == 36
        && id.char_indices().all(|(at, letter)| {
            if [8, 13, 18, 23].contains(&at) { letter == '-' } else { letter.is_ascii_hexdigit() }
        });
    if !is_uuid {
        return None;
    }
    let digits: String = id.chars().filter(|letter| *letter != '-').collect();
    let number = u128::from_str_radix(&digits, 16).ok()?;
    let (high, low) = ((number >> 64) as u64, number as u64);
    let run = (high & 0xfff) << 52 | low & ((1 << 52) - 1);
    (run_id(high >> 16, run) == id.to_ascii_lowercase()).then_some((high >> 16, run))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn an_id_leads_back_to_its_run(created in 0..1_u64 << 48, run: u64) {
            prop_assert_eq!(parse(&run_id(created, run)), Some((created, run)));
        }

        #[test]
        fn other_texts_are_none(text in "[0-9a-f-]{30,40}") {
            prop_assert!(parse(&text).is_none_or(|(at, run)| run_id(at, run) == text));
        }
    }

    #[test]
    fn it_looks_like_a_uuid() {
        assert_eq!(run_id(0x0123_4567_89ab, 5), "01234567-89ab-7000-8000-000000000005");
        assert_eq!(parse("6ba7b810-9dad-11d1-80b4-00c04fd430c8"), None);
    }
}
