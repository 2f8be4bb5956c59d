//! The proxies that keep the regions of `quorate dev` apart.
//!
//! Only the founders `n1`, `n2`, … have a region and a proxy. Not here: which member lies where
//! (`regions`).

use load::link_proxy::LinkProxies;

use crate::LocalCluster;
use crate::member_process::MemberSpec;
use crate::port_plan;
use crate::proxy_ports::start_proxies;
use crate::regions::Regions;

/// The proxies end when this is dropped.
#[derive(Debug)]
pub(crate) struct DevRegions {
    regions: Regions,
    links: LinkProxies,
}

impl DevRegions {
    /// Starts the proxies, and tells the cluster's members their regions and the proxies'
    /// addresses. Fails with one sentence about an address that cannot be used.
    pub(crate) fn start(
        regions: Regions,
        offset: u16,
        cluster: &mut LocalCluster,
    ) -> Result<DevRegions, String> {
        let proxies = port_plan::links(regions.members(), offset)?;
        let planned = port_plan::plan(regions.members(), offset)?;
        let peers: Vec<String> = planned.into_iter().map(|member| member.peer).collect();
        let links = start_proxies(&proxies, &peers)?;
        links.set_distances(regions.distances());
        links.admit_strangers();
        for member in 0..cluster.len() {
            for (_, address) in &mut cluster.spec_mut(member).initial_cluster {
                if let Some(founder) = peers.iter().position(|peer| peer == address) {
                    address.clone_from(&proxies[founder]);
                }
            }
            if let Some(founder) = founder(regions, cluster.spec(member)) {
                cluster.run_as(member, regions.place(founder, cluster.server(member)));
            }
        }
        Ok(DevRegions { regions, links })
    }

    /// Tells the proxies the process of each member of `specs`.
    pub(crate) fn set_processes(&self, specs: &[MemberSpec], processes: &[Option<u32>]) {
        let mut of_founders = vec![None; self.regions.members()];
        for (spec, process) in specs.iter().zip(processes) {
            if let Some(founder) = founder(self.regions, spec) {
                of_founders[founder] = *process;
            }
        }
        self.links.set_processes(of_founders);
    }

    /// The name of a member's region.
    pub(crate) fn name_of(&self, spec: &MemberSpec) -> Option<String> {
        founder(self.regions, spec).map(|founder| self.regions.name_of(founder))
    }
}

fn founder(regions: Regions, spec: &MemberSpec) -> Option<usize> {
    (0..regions.members()).find(|founder| spec.name == format!("n{}", founder + 1))
}
