//! Types, domains and collations.

use super::{
    access, cascade, collated_type, constraints, ident_after, if_exists, if_not_exists,
    old_and_new, parameters,
};
use crate::definition::{
    Attribute, AttributeChange, CollatedType, CollationChange, CollationSource, ColumnOption,
    ConstraintDef, CreateDomain, Definition, DomainChange, LabelPlace, NewCheck, ObjectKind,
    ObjectRef, RangeOption, TableConstraint, TypeChange, TypeDefinition,
};
use crate::tree::{Ident, Span};
use crate::{Parser, Result};

pub(super) fn create(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("type")?;
    let name = parser.name()?;
    if parser.at_end() || parser.at("(") {
        return Err(parser.unsupported("A base type or shell type"));
    }
    parser.expect("as")?;
    let definition = match parser.take_any(&["enum", "range"]) {
        Some("enum") if parser.take_all(&["(", ")"]) => TypeDefinition::Enum(Vec::new()),
        Some("enum") => TypeDefinition::Enum(parser.enclosed_list(Parser::string)?),
        Some(_) => TypeDefinition::Range(parser.enclosed_list(range_option)?),
        None if parser.take_all(&["(", ")"]) => TypeDefinition::Composite(Vec::new()),
        None => TypeDefinition::Composite(parser.enclosed_list(attribute)?),
    };
    Ok(Definition::CreateType { name, definition })
}

fn attribute(parser: &mut Parser<'_>) -> Result<Attribute> {
    Ok(Attribute { name: parser.ident()?, data_type: collated_type(parser)? })
}

fn range_option(parser: &mut Parser<'_>) -> Result<RangeOption> {
    let name = parser.label()?.value;
    parser.expect("=")?;
    match name.as_str() {
        "subtype" => parser.type_name().map(RangeOption::Subtype),
        "collation" => parser.name().map(RangeOption::Collation),
        "multirange_type_name" => parser.name().map(RangeOption::MultirangeName),
        "subtype_diff" => parser.function_name().map(|_| RangeOption::SubtypeDiff),
        "canonical" | "subtype_opclass" => Err(parser.unsupported(&format!("A range with {name}"))),
        _ => {
            let message = format!("type attribute \"{name}\" not recognized");
            Err(parser.error("42601", message, Span::NONE))
        }
    }
}

pub(super) fn alter(parser: &mut Parser<'_>) -> Result<Definition> {
    let name = parser.name()?;
    let change = if let Some(schema) = ident_after(parser, &["set", "schema"])? {
        return Ok(Definition::SetSchema {
            kind: ObjectKind::Type,
            name,
            if_exists: false,
            schema,
        });
    } else if parser.at("owner") {
        return access::owner_to(parser, "ALTER TYPE", ObjectRef::Type(name));
    } else if parser.at_all(&["set", "("]) {
        return Err(parser.unsupported("A base type"));
    } else if parser.at_all(&["drop", "value"]) {
        return Err(parser.unsupported("Dropping a label of an enum"));
    } else if let Some(to) = ident_after(parser, &["rename", "to"])? {
        TypeChange::Rename(to)
    } else if parser.take_all(&["rename", "value"]) {
        let label = parser.string()?;
        parser.expect("to")?;
        TypeChange::RenameLabel { label, to: parser.string()? }
    } else if parser.take_all(&["add", "value"]) {
        let (if_not_exists, label) = (if_not_exists(parser), parser.string()?);
        let place = match parser.take_any(&["before", "after"]) {
            Some("before") => LabelPlace::Before(parser.string()?),
            Some(_) => LabelPlace::After(parser.string()?),
            None => LabelPlace::Last,
        };
        TypeChange::AddLabel { label, if_not_exists, place }
    } else {
        TypeChange::Attributes(parser.list(attribute_change)?)
    };
    Ok(Definition::AlterType { name, change })
}

fn attribute_change(parser: &mut Parser<'_>) -> Result<AttributeChange> {
    let verb = parser.expect_any(&["add", "drop", "rename", "alter"])?;
    parser.expect("attribute")?;
    let change = match verb {
        "add" => AttributeChange::Add(attribute(parser)?),
        "drop" => AttributeChange::Drop { if_exists: if_exists(parser), name: parser.ident()? },
        "rename" => old_and_new(parser).map(|(old, new)| AttributeChange::Rename(old, new))?,
        _ => {
            let name = parser.ident()?;
            parser.take_all(&["set", "data"]);
            parser.expect("type")?;
            AttributeChange::Alter(Attribute { name, data_type: collated_type(parser)? })
        }
    };
    cascade(parser);
    Ok(change)
}

pub(super) fn create_domain(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("domain")?;
    let name = parser.name()?;
    parser.take("as");
    let mut base = CollatedType { name: parser.type_name()?, collation: None };
    let (mut default, mut not_null, mut checks) = (None, false, Vec::new());
    for option in constraints::column_options(parser, &Ident::new("value"), &mut base.collation)? {
        match option {
            ColumnOption::NotNull => not_null = true,
            ColumnOption::Default(value) => default = Some(value),
            ColumnOption::Constraint(TableConstraint {
                name,
                kind: ConstraintDef::Check { condition, no_inherit: false },
                ..
            }) => checks.push(NewCheck { name, condition }),
            _ => {
                let message = "a domain can only have a default, NOT NULL and checks";
                return Err(parser.error("42601", message, Span::NONE));
            }
        }
    }
    Ok(Definition::CreateDomain(Box::new(CreateDomain { name, base, default, not_null, checks })))
}

pub(super) fn alter_domain(parser: &mut Parser<'_>) -> Result<Definition> {
    let (kind, name) = (ObjectKind::Domain, parser.name()?);
    if let Some(schema) = ident_after(parser, &["set", "schema"])? {
        return Ok(Definition::SetSchema { kind, name, if_exists: false, schema });
    }
    if parser.at("owner") {
        return access::owner_to(parser, "ALTER DOMAIN", ObjectRef::Type(name));
    }
    Ok(Definition::AlterDomain { name, change: Box::new(domain_change(parser)?) })
}

fn domain_change(parser: &mut Parser<'_>) -> Result<DomainChange> {
    Ok(match parser.expect_any(&["set", "drop", "add", "rename", "validate"])? {
        "set" if parser.take("default") => DomainChange::SetDefault(Some(parser.expression()?)),
        "drop" if parser.take("default") => DomainChange::SetDefault(None),
        "drop" if parser.take("constraint") => {
            let (if_exists, name) = (if_exists(parser), parser.ident()?);
            cascade(parser);
            DomainChange::DropCheck { name, if_exists }
        }
        verb @ ("set" | "drop") => {
            parser.expect_all(&["not", "null"])?;
            DomainChange::SetNotNull(verb == "set")
        }
        "add" => {
            let name = parser.after("constraint", Parser::ident)?;
            if parser.take_all(&["not", "null"]) {
                return Ok(DomainChange::SetNotNull(true));
            }
            parser.expect("check")?;
            let check = NewCheck { name, condition: parser.enclosed(Parser::expression)? };
            DomainChange::Add { check, not_valid: parser.take_all(&["not", "valid"]) }
        }
        "rename" if parser.take("to") => DomainChange::Rename(parser.ident()?),
        verb => {
            parser.expect("constraint")?;
            match verb {
                "validate" => DomainChange::Validate(parser.ident()?),
                _ => old_and_new(parser)
                    .map(|(name, new)| DomainChange::RenameCheck { name, new })?,
            }
        }
    })
}

pub(super) fn create_collation(parser: &mut Parser<'_>) -> Result<Definition> {
    parser.expect("collation")?;
    let (if_not_exists, name) = (if_not_exists(parser), parser.name()?);
    let source = match parser.after("from", Parser::name)? {
        Some(other) => CollationSource::Copy(other),
        None => {
            let options = parameters(parser)?.into_iter().map(|one| (one.name, one.value));
            CollationSource::Options(options.collect())
        }
    };
    Ok(Definition::CreateCollation { name, if_not_exists, source })
}

pub(super) fn alter_collation(parser: &mut Parser<'_>) -> Result<Definition> {
    let name = parser.name()?;
    let change = if let Some(to) = ident_after(parser, &["rename", "to"])? {
        CollationChange::Rename(to)
    } else if let Some(schema) = ident_after(parser, &["set", "schema"])? {
        CollationChange::SetSchema(schema)
    } else if parser.take_all(&["refresh", "version"]) {
        CollationChange::RefreshVersion
    } else {
        return access::owner_to(parser, "ALTER COLLATION", ObjectRef::Collation(name));
    };
    Ok(Definition::AlterCollation { name, change })
}
