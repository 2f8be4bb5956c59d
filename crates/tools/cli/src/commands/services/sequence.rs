//! `quorate sequence`: prints the next number of a sequence. No other caller gets the same one.

use crate::arguments::SequenceOptions;
use crate::commands::Failure;

pub(in crate::commands) fn run(options: &SequenceOptions) -> Result<(), Failure> {
    if options.name.is_empty() {
        return Err(Failure::Usage("a sequence has a name".to_owned()));
    }
    let access = options.contact.access.access()?;
    let next = admin::sequence::next(&access, &options.contact.endpoints, &options.name);
    crate::commands::say(crate::commands::on_one_thread(next)?);
    Ok(())
}
