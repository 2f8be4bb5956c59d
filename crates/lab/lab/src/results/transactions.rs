//! The results of transactions.

mod commit;
mod contention;
mod isolation;
mod two_generals;

use super::Reproduction;

pub(super) const ALL: &[Reproduction] = &[
    Reproduction { name: "2pc", protocol: "2pc", reproduce: commit::two_phases },
    Reproduction { name: "two-generals", protocol: "2pc", reproduce: two_generals::reproduce },
    Reproduction { name: "3pc", protocol: "3pc", reproduce: commit::three_phases },
    Reproduction { name: "tcc", protocol: "tcc", reproduce: contention::tcc },
    Reproduction { name: "percolator", protocol: "percolator", reproduce: isolation::percolator },
    Reproduction { name: "spanner", protocol: "spanner", reproduce: commit::spanner },
    Reproduction { name: "calvin", protocol: "calvin", reproduce: contention::calvin },
    Reproduction { name: "ramp", protocol: "ramp", reproduce: isolation::ramp },
    Reproduction { name: "mvto", protocol: "mvto", reproduce: isolation::mvto },
];
