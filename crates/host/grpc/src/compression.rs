//! Compression of answers.

use tonic::Status;
use tonic::codegen::http::HeaderMap;

/// Compresses the answer like the request, as grpc-go does. Other encodings that the client accepts
/// are ignored.
///
/// # Errors
/// If the request is compressed in another way than by gzip.
pub fn answer_in_kind(headers: &mut HeaderMap) -> Result<(), Status> {
    headers.remove("grpc-accept-encoding");
    let Some(encoding) = headers.get("grpc-encoding") else { return Ok(()) };
    match encoding.as_bytes() {
        b"gzip" => {
            let encoding = encoding.clone();
            headers.insert("grpc-accept-encoding", encoding);
            Ok(())
        }
        b"identity" => Ok(()),
        other => Err(Status::unimplemented(format!(
            "grpc: Decompressor is not installed for grpc-encoding {:?}",
            String::from_utf8_lossy(other)
        ))),
    }
}
