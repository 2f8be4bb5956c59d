//! The files' part of the console: what buckets hold, and the names in one of them. It never shows
//! the bytes of a file.

use crate::front_end::Shared;
use crate::limits::LISTED_BYTES;
use node::data_page::{PAGE_ROWS, check_read, first_rows, unavailable};
use node::{
    Answered, ConsolePart, NodeHandle, Page, PageFile, Question, QuestionRule, ReportError,
    Reporting,
};
use s3_file_tasks::{Error, FileStore};
use s3_files::listing::Query;
use s3_files::{Bucket, File, Reader};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::time::Duration;
use store::Caller;

/// A bucket is nearly full from this many hundredths of its quota on.
const NEARLY_FULL_PERCENT: u128 = 90;

pub(crate) const CONSOLE: ConsolePart = ConsolePart {
    pages: &[Page { name: "files", title: "Objects", tab: "", order: 65, module: "files.js" }],
    files: &[PageFile { name: "files.js", text: include_str!("../page/files.js") }],
    questions: &[
        QuestionRule { name: "files", answered: Answered::Here(Duration::from_secs(2)) },
        QuestionRule { name: "files.findings", answered: Answered::Here(Duration::from_secs(10)) },
        QuestionRule { name: "files.space", answered: Answered::Here(Duration::from_secs(30)) },
        QuestionRule { name: "files.names", answered: Answered::ForCaller },
    ],
};

pub(crate) fn report(
    node: &NodeHandle,
    shared: &Shared,
    question: &Question,
    caller: Option<&Caller>,
) -> Option<Reporting> {
    let (store, question) = (shared.store(node), question.clone());
    let (field, row): (_, fn(&Bucket) -> Option<Value>) = match &*question.name {
        "files" => ("buckets", usage),
        "files.findings" => ("findings", finding),
        "files.space" => ("items", item),
        "files.names" => {
            let (node, caller) = (node.clone(), caller.cloned());
            return Some(Box::pin(async move { names(&node, &store, &question, caller).await }));
        }
        _ => return None,
    };
    Some(Box::pin(async move {
        question.takes_only(&[])?;
        let buckets = store.read_here(Reader::buckets).await.map_err(unavailable)?;
        let mut buckets = buckets.unwrap_or_default();
        buckets.sort_by_key(|bucket| Reverse(used(bucket)));
        let rows = buckets.iter().filter_map(|bucket| {
            let mut row = row(bucket)?;
            row["needs"] = format!("bucket:{}", bucket.name).into();
            Some(row)
        });
        let (rows, is_cut) = first_rows(rows, LISTED_BYTES);
        Ok(json!({ field: rows, "is_cut": is_cut }))
    }))
}

fn used(bucket: &Bucket) -> u64 {
    bucket.bytes + bucket.part_bytes
}

fn is_nearly_full(bucket: &Bucket) -> bool {
    let is_near = |quota| u128::from(used(bucket)) * 100 >= u128::from(quota) * NEARLY_FULL_PERCENT;
    bucket.quota.is_some_and(is_near)
}

fn usage(bucket: &Bucket) -> Option<Value> {
    Some(json!({
        "name": bucket.name,
        "files": bucket.files,
        "bytes": bucket.bytes,
        "uploads": bucket.uploads,
        "part_bytes": bucket.part_bytes,
        "quota": bucket.quota,
        "is_nearly_full": is_nearly_full(bucket),
    }))
}

fn finding(bucket: &Bucket) -> Option<Value> {
    let name = &bucket.name;
    is_nearly_full(bucket).then(|| {
        json!({
            "tone": "warn",
            "subject": "Objects",
            "cause": format!("bucket {name} holds over {NEARLY_FULL_PERCENT} % of its quota"),
            "remedy": "Delete objects, or raise the quota with quorate buckets quota.",
        })
    })
}

fn item(bucket: &Bucket) -> Option<Value> {
    let Bucket { name, files, .. } = bucket;
    Some(json!({ "kind": "bucket", "name": name, "bytes": used(bucket), "count": files }))
}

/// Answers `files.names?bucket=&prefix=&after=` with one page of a folder.
async fn names(
    node: &NodeHandle,
    store: &FileStore,
    question: &Question,
    caller: Option<Caller>,
) -> Result<Value, ReportError> {
    question.takes_only(&["bucket", "prefix", "after"])?;
    let bucket: String = question.required("bucket")?;
    check_read(node, caller.as_ref(), &format!("bucket:{bucket}"))?;
    let query = Query {
        bucket: bucket.clone(),
        prefix: question.optional("prefix")?.unwrap_or_default(),
        delimiter: "/".to_owned(),
        after: question.optional("after")?.unwrap_or_default(),
        count: PAGE_ROWS,
    };
    let page = store.read(&bucket, move |names| names.list_files(&query)).await;
    let page = page.map_err(|error| match error {
        Error::Refused(refusal) => ReportError::Invalid(refusal.text),
        error => unavailable(error),
    })?;
    let row = |(name, file): &(String, Option<File>)| match file {
        Some(file) => json!({ "name": name, "bytes": file.bytes, "date_ms": file.date_ms }),
        None => json!({ "name": name, "is_folder": true }),
    };
    let next = page.entries.last().filter(|_| page.has_more).map(|(name, _)| name);
    Ok(json!({ "rows": page.entries.iter().map(row).collect::<Vec<_>>(), "next": next }))
}
