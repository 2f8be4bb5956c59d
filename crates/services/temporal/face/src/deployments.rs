//! What a node tells of deployments of workers.

use crate::descriptions::{decode, encoded, page_size};
use crate::refusals::of_read;
use bytes::Bytes;
use structures::Reader;
use temporal_api::workflowservice::v1::{
    DescribeWorkerDeploymentRequest, DescribeWorkerDeploymentVersionRequest,
    ListWorkerDeploymentsRequest,
};
use tonic::Status;
use workflows::deployment_reading;

pub(crate) fn deployment(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: DescribeWorkerDeploymentRequest = decode(request)?;
    let (namespace, name) = (&request.namespace, &request.deployment_name);
    let found = deployment_reading::describe(reader, namespace, name);
    found.map(|found| encoded(&found)).map_err(of_read)
}

pub(crate) fn version(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: DescribeWorkerDeploymentVersionRequest = decode(request)?;
    let found = deployment_reading::describe_version(reader, &request);
    found.map(|found| encoded(&found)).map_err(of_read)
}

pub(crate) fn deployments(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: ListWorkerDeploymentsRequest = decode(request)?;
    let page = (&request.next_page_token, page_size(request.page_size));
    let found = deployment_reading::list(reader, &request.namespace, page);
    found.map(|found| encoded(&found)).map_err(of_read)
}
