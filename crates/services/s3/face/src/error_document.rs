//! The body of an error, with the fields that S3 and MinIO add to its code.
//!
//! Invariant: the fields that are added here only repeat the request, so a denial does not reveal
//! what exists.

use crate::limits::ERROR_FIELD_BYTES_MAX;
use crate::refusal::Refusal;
use crate::wire::head::Head;
use crate::wire::xml::Xml;
use hyper::{Method, Uri};

/// S3's names for the conditions of a write.
const WRITE_CONDITIONS: [&str; 6] = [
    "If-Match",
    "If-None-Match",
    "x-amz-copy-source-If-Match",
    "x-amz-copy-source-If-None-Match",
    "x-amz-copy-source-If-Modified-Since",
    "x-amz-copy-source-If-Unmodified-Since",
];

/// What a request is about.
#[derive(Default)]
pub(crate) struct Subject {
    method: Method,
    uri: Uri,
    bucket: String,
    name: String,
    upload: Option<String>,
    /// The condition that can fail, if there is only one.
    condition: Option<&'static str>,
}

impl Subject {
    pub(crate) fn of(head: &Head) -> Subject {
        let has = |name: &&str| head.headers.contains_key(*name);
        let condition = if head.method.is_safe() {
            ["If-Match", "If-Unmodified-Since"].into_iter().find(has)
        } else {
            let mut conditions = WRITE_CONDITIONS.into_iter().filter(has);
            conditions.next().filter(|_| conditions.next().is_none())
        };
        Subject {
            method: head.method.clone(),
            uri: head.uri.clone(),
            bucket: head.bucket.clone(),
            name: head.name.clone(),
            upload: head.parameter("uploadId").map(str::to_owned),
            condition,
        }
    }

    fn fields(&self, code: &str) -> Vec<(&'static str, &str)> {
        let mut fields = vec![("Key", &*self.name), ("BucketName", &self.bucket)];
        match code {
            "NoSuchUpload" | "InvalidPart" | "InvalidPartOrder" => {
                fields.extend(self.upload.as_deref().map(|id| ("UploadId", id)));
            }
            "PreconditionFailed" => fields.extend(self.condition.map(|name| ("Condition", name))),
            "MethodNotAllowed" | "AccessForbidden" => {
                let level = match (self.bucket.is_empty(), self.name.is_empty()) {
                    (_, false) => "OBJECT",
                    (false, true) => "BUCKET",
                    (true, true) => "SERVICE",
                };
                fields.extend([("Method", self.method.as_str()), ("ResourceType", level)]);
            }
            _ => {}
        }
        fields.push(("Resource", self.uri.path()));
        fields
    }
}

/// `host_id` tells an operator which node has answered.
pub(crate) fn write(
    refusal: &Refusal,
    subject: &Subject,
    request_id: &str,
    host_id: &str,
) -> String {
    let own = refusal.fields.iter().map(|(name, value)| (*name, value.as_str()));
    let others = subject.fields(refusal.code).into_iter();
    let others = others.filter(|(name, _)| refusal.fields.iter().all(|(own, _)| own != name));
    Xml::document("Error", |xml| {
        let message: String = refusal.text.chars().filter(|letter| is_xml(*letter)).collect();
        xml.text("Code", refusal.code).text("Message", message);
        for (name, value) in own.chain(others) {
            if (1..=ERROR_FIELD_BYTES_MAX).contains(&value.len()) && value.chars().all(is_xml) {
                xml.text(name, value);
            }
        }
        xml.text("RequestId", request_id).text("HostId", host_id);
    })
}

/// With any other character, a client's parser would fail and lose the error's code too (XML 1.0,
/// section 2.2).
fn is_xml(letter: char) -> bool {
    matches!(letter, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::xml::Element;

    fn written(refusal: &Refusal, request: hyper::http::request::Builder) -> Vec<String> {
        let head = Head::of(request.body(()).expect("it is sound").into_parts().0).expect("sound");
        let text = write(refusal, &Subject::of(&head), "1", "2");
        let error = Element::parse(text.as_bytes(), "Error").expect("it is well-formed");
        error.children.iter().map(|child| format!("{}={}", child.name, child.text)).collect()
    }

    #[test]
    fn an_error_names_its_object_and_the_only_condition() {
        let unmet = Refusal::new("PreconditionFailed", "no");
        let put = || hyper::Request::put("/web/a%20b?X-Amz-Signature=1").header("if-match", "1");
        let expected = "Code=PreconditionFailed,Message=no,Key=a b,BucketName=web,\
                        Condition=If-Match,Resource=/web/a%20b,RequestId=1,HostId=2";
        assert_eq!(written(&unmet, put()).join(","), expected);
        let of_two = written(&unmet, put().header("if-none-match", "2"));
        assert_eq!(of_two.join(","), expected.replace("Condition=If-Match,", ""));
    }

    #[test]
    fn a_field_that_is_long_or_no_xml_is_left_out() {
        let long = "a".repeat(ERROR_FIELD_BYTES_MAX);
        let refusal = Refusal::new("A", "b\u{1}").with("Fits", &long).with("Long", long + "a");
        let fields = written(&refusal, hyper::Request::get("/web/%01"));
        let names: Vec<_> = fields.iter().filter_map(|field| field.split('=').next()).collect();
        let expected = ["Code", "Message", "Fits", "BucketName", "Resource", "RequestId", "HostId"];
        assert_eq!((&names[..], &*fields[1]), (&expected[..], "Message=b"));
    }
}
