//! gRPC reflection, v1 and v1alpha: tools like grpcurl ask the server for its protocol.

use crate::json_gateway::services;
use axum::Router;
use etcd_api::DESCRIPTORS;
use tonic_reflection::server::Builder;

/// The routes of both versions.
pub(super) fn router() -> Router {
    let builder = || {
        let builder = Builder::configure().register_encoded_file_descriptor_set(DESCRIPTORS);
        let own =
            ["v1", "v1alpha"].map(|version| format!("grpc.reflection.{version}.ServerReflection"));
        let served = services().map(|service| service.full_name().to_owned()).chain(own);
        served.fold(builder, |builder, name| builder.with_service_name(name))
    };
    let sound = "descriptors of our own build are sound";
    Router::new()
        .route_service(
            "/grpc.reflection.v1.ServerReflection/{method}",
            builder().build_v1().expect(sound),
        )
        .route_service(
            "/grpc.reflection.v1alpha.ServerReflection/{method}",
            builder().build_v1alpha().expect(sound),
        )
}
