//! Consumer groups and their offsets.

pub(crate) mod assigned_group_service;
pub(crate) mod group_access;
pub(crate) mod group_service;
pub(crate) mod idle_groups;
pub(crate) mod offset_service;
