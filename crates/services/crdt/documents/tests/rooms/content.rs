//! Every kind of content leaves a job with the bytes that Yjs gave it.
//!
//! Not here: edits of such content with Yjs itself (`cargo xtask deep documents`).

use bytes::Bytes;
use crdt_documents::{Job, JobKind, JobOutput};

/// Documents as Yjs 13.6 encodes them.
const CONTENTS: [&[u8]; 7] = [
    // An object.
    b"\x01\x01\x01\0(\x01\x01m\x01k\x01v\x05\x01z}\x01\x01yv\x03\x01q}\x01\x01p}\x02\x01\
      o}\x03\x01x}\x03\x01w}\x04\x01v}\x05\0",
    // Numbers.
    b"\x01\x01\x01\0\x08\x01\x01a\x07u\x02}@z\0\0\0\0\0\0\0\x05|S\x80\0\0{?\xb9\x99\x99\
      \x99\x99\x99\x9a}@}\x07w\x01s~\0",
    // Bytes.
    b"\x01\x02\x01\0\x03\x01\x01a\x02\x05\x01\x88\x01\0\x01u\x01t\x01\x02\0",
    // An embed.
    b"\x01\x01\x01\0\x05\x01\x01t\x1d{\"z\":1e+21,\"y\":2,\"x\":3,\"w\":4}\0",
    // A format.
    b"\x01\x03\x01\0\x06\x01\x01t\x04link\x19{\"z\":1,\"y\":2,\"x\":3,\"w\":4}\x84\x01\0\
      \x01x\x86\x01\x01\x04link\x04null\0",
    // A subdocument.
    b"\x01\x01\x01\0)\x01\x01m\x01k\x01gv\x01\x04metav\x02\x01z}\x01\x01a}\x02\0",
    // An XML element.
    b"\x01\x01\x01\0\x07\x01\x01x\x03\x01p\0",
];
const CONTENTS_OF_LEVEL_6: [&[u8]; 3] = [
    // An XML hook.
    b"\x01\x01\x01\0\x07\x01\x01x\x05\x04hook\0",
    // A JSON list.
    b"\x01\x01\x01\0\x02\x01\x01a\x02\x0d{\"z\":1,\"a\":2}\x09undefined\0",
    // Half a surrogate pair.
    b"\x01\x01\x01\0\x05\x01\x01t\x0e{\"s\":\"\x5cud83d\"}\0",
];

fn run(kind: JobKind, update: &[u8]) -> JobOutput {
    // The second vector has a client that the document lacks.
    let vectors = vec![Bytes::from_static(&[0]), Bytes::from_static(&[1, 9, 1])];
    Job { kind, updates: vec![Bytes::copy_from_slice(update); 2], vectors }.run()
}

#[test]
fn merges_and_syncs_change_no_byte_of_content() {
    for update in CONTENTS.into_iter().chain(CONTENTS_OF_LEVEL_6) {
        assert_eq!(run(JobKind::Check, update), JobOutput::default());
        assert_eq!(run(JobKind::Join, update).results, [update]);
        assert_eq!(run(JobKind::Rebuild, update).results, [update]);
        assert_eq!(run(JobKind::Difference, update).results[1..], [update, update]);
    }
}

#[test]
fn what_level_5_misreads_is_refused_at_that_level() {
    for (updates, refused) in [(&CONTENTS[..], 0), (&CONTENTS_OF_LEVEL_6[..], 2)] {
        for update in updates {
            assert_eq!(run(JobKind::CheckAtLevel5, update).unreadable.len(), refused, "{update:?}");
        }
    }
}

#[test]
fn content_that_is_cut_or_that_yjs_cannot_parse_is_refused() {
    let whole = CONTENTS.into_iter().chain(CONTENTS_OF_LEVEL_6);
    let cut = whole.flat_map(|update| (0..update.len()).map(move |end| &update[..end]));
    let no_json = b"\x01\x01\x01\0\x05\x01\x01t\x01{\0";
    let no_value = b"\x01\x01\x01\0\x08\x01\x01a\x01\x07\0";
    for update in cut.chain([&no_json[..], &no_value[..]]) {
        assert_eq!(run(JobKind::Check, update).unreadable, [0, 1], "{update:?}");
    }
}
