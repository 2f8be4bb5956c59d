//! `quorate put`, `get`, `del` and `watch`: like etcdctl's commands, for users without etcdctl.

use std::io::{Read, Write};

use admin::keys::{self, Selection};

use crate::arguments::{GetOptions, KeyOptions, PutOptions};
use crate::commands::{Failure, on_one_thread, say};

pub(in crate::commands) fn put(options: PutOptions) -> Result<(), Failure> {
    let value = match options.value {
        Some(value) => value.into_bytes(),
        None => {
            let mut value = Vec::new();
            let read = std::io::stdin().read_to_end(&mut value);
            read.map_err(|error| Failure::Failed(format!("cannot read the value: {error}")))?;
            value
        }
    };
    let access = options.contact.access.access()?;
    let key = options.key.into_bytes();
    on_one_thread(keys::put(&access, &options.contact.endpoints, key, value))?;
    say("OK");
    Ok(())
}

/// Prints keys and their values. Prints nothing if there are none.
pub(in crate::commands) fn get(options: GetOptions) -> Result<(), Failure> {
    let GetOptions { keys, keys_only, print_value_only } = options;
    let (access, selection) = (keys.contact.access.access()?, selection(&keys));
    let mut print = |(key, value): keys::Found| {
        (print_value_only || line(&key)) && (keys_only || line(&value.unwrap_or_default()))
    };
    on_one_thread(keys::get(&access, &keys.contact.endpoints, &selection, &mut print))
}

/// Deletes keys, and prints their number.
pub(in crate::commands) fn delete(options: &KeyOptions) -> Result<(), Failure> {
    let access = options.contact.access.access()?;
    let selection = selection(options);
    say(on_one_thread(keys::delete(&access, &options.contact.endpoints, &selection))?);
    Ok(())
}

/// Prints every change: its type, the key and the value.
pub(in crate::commands) fn watch(options: &KeyOptions) -> Result<(), Failure> {
    let (access, selection) = (options.contact.access.access()?, selection(options));
    let mut print = |(key, value): keys::Found| {
        let kind: &[u8] = if value.is_some() { b"PUT" } else { b"DELETE" };
        line(kind) && line(&key) && line(&value.unwrap_or_default())
    };
    on_one_thread(keys::watch(&access, &options.contact.endpoints, &selection, &mut print))
}

fn selection(options: &KeyOptions) -> Selection {
    Selection { key: options.key.clone().into_bytes(), prefix: options.prefix }
}

/// Prints bytes unchanged. Returns false if the reader has gone.
fn line(bytes: &[u8]) -> bool {
    let mut out = std::io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.write_all(b"\n")).is_ok()
}
