//! Constructors of the range and multirange types that users create. Each has its type's name.

use sql_syntax::tree::Name;
use sql_types::functions::range::{USER_MULTIRANGE, USER_RANGE};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::range::{bound_type, is_user_defined, range_of};

use crate::bind::{Binder, Typed};
use crate::functions;
use crate::outcome::Result;

impl Binder<'_> {
    /// `None` if the call is none of a constructor.
    pub(super) fn range_constructor(
        &mut self,
        name: &Name,
        values: &[Typed],
    ) -> Result<Option<Typed>> {
        let parts = name.parts();
        let catalog = self.catalog()?;
        // Stored expressions name a constructor without its schema.
        let anywhere = || {
            let mut ranges = catalog.domains.values().filter(|one| is_user_defined(one.oid));
            ranges.find(|one| self.is_kept && parts == [&one.name]).map(|one| one.oid)
        };
        let found = catalog.find_type(&parts, &self.context.settings.search_path).or_else(anywhere);
        let Some(kind) = found.filter(|kind| is_user_defined(*kind)) else { return Ok(None) };
        let (constructor, types) = match (bound_type(kind), range_of(kind), values.len()) {
            (Some(bound), _, 2) => (USER_RANGE, vec![bound, bound]),
            (Some(bound), _, 3) => (USER_RANGE, vec![bound, bound, oid::TEXT]),
            (_, Some(range), count) => (USER_MULTIRANGE, vec![range; count]),
            _ => return Ok(None),
        };
        self.note_constructor(name, kind);
        let types: Vec<DataType> = types.into_iter().map(DataType::plain).collect();
        let (function, mut signature) = functions::resolve(constructor, &types)?;
        signature.result = DataType::plain(kind);
        self.call_function(function, signature, values.to_vec()).map(Some)
    }
}
