//! The services of this crate, boxed for etcd's face.

use crate::access_key_service::AccessKeyService;
use crate::archive_service::ArchiveService;
use crate::auth_service::AuthService;
use crate::bucket_service::BucketService;
use crate::budget_service::BudgetService;
use crate::cluster_service::ClusterService;
use crate::grant_service::GrantService;
use crate::shard_service::ShardService;
use crate::topic_service::TopicService;
use etcd::{Login, RequestBody, Route, Routes, with_port_settings};
use etcd_api::DESCRIPTORS;
use etcd_api::etcdserverpb::auth_server::AuthServer;
use etcd_api::etcdserverpb::cluster_server::ClusterServer;
use etcd_api::quorate::access_keys_server::AccessKeysServer;
use etcd_api::quorate::archive_server::ArchiveServer;
use etcd_api::quorate::buckets_server::BucketsServer;
use etcd_api::quorate::budgets_server::BudgetsServer;
use etcd_api::quorate::grants_server::GrantsServer;
use etcd_api::quorate::shards_server::ShardsServer;
use etcd_api::quorate::topics_server::TopicsServer;
use node::NodeHandle;
use std::convert::Infallible;
use std::sync::Arc;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;
use tonic_reflection::server::Builder;

/// The routes of one runtime; an [`etcd::OperatorRoutes`].
#[must_use]
pub fn routes(handle: &NodeHandle, login: Login) -> Routes {
    let auth = Arc::new(AuthService::new(handle.clone(), login));
    let (grants, keys) =
        (GrantService::new(Arc::clone(&auth)), AccessKeyService::new(Arc::clone(&auth)));
    let sound = "descriptors of our own build are sound";
    Routes::from([
        route(with_port_settings!(AuthServer::from_arc(auth))),
        route(with_port_settings!(GrantsServer::new(grants))),
        route(with_port_settings!(AccessKeysServer::new(keys))),
        route(with_port_settings!(ClusterServer::new(ClusterService::new(handle.clone())))),
        route(with_port_settings!(ShardsServer::new(ShardService::new(handle.clone())))),
        route(with_port_settings!(TopicsServer::new(TopicService::new(handle.clone())))),
        route(with_port_settings!(BucketsServer::new(BucketService::new(handle.clone())))),
        route(with_port_settings!(BudgetsServer::new(BudgetService::new(handle.clone())))),
        route(with_port_settings!(ArchiveServer::new(ArchiveService::new(handle.clone())))),
        route(reflection().build_v1().expect(sound)),
        route(reflection().build_v1alpha().expect(sound)),
    ])
}

fn route<S>(service: S) -> (&'static str, Route)
where
    S: NamedService + Clone + Send + Sync + 'static,
    S: Service<Request<RequestBody>, Future = BoxFuture<Response<Body>, Infallible>>,
{
    // Generated services are always ready, and their clones share one state.
    (S::NAME, Box::new(move |request| service.clone().call(request)))
}

/// gRPC reflection: tools like grpcurl ask the server for its protocol.
fn reflection() -> Builder<'static> {
    let builder = Builder::configure().register_encoded_file_descriptor_set(DESCRIPTORS);
    let own =
        ["v1", "v1alpha"].map(|version| format!("grpc.reflection.{version}.ServerReflection"));
    let served = etcd::described_services().map(|service| service.full_name().to_owned());
    served.chain(own).fold(builder, |builder, name| builder.with_service_name(name))
}
