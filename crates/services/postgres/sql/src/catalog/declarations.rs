//! Declarations: the numbers and signatures that PostgreSQL gives to its functions, operators and
//! casts. `xtask/clients/postgres/declarations.py` writes the files.
//!
//! A declaration does not say that the object exists here. The binder decides that
//! (`bind::builtins`), and the system tables show only what it has chosen.

use std::sync::LazyLock;

use sql_types::value::data_type::{DataType, element_of, oid};

use super::routine::{Language, Mode, Parameter, Routine, Volatility};
use super::{Catalog, INFORMATION_SCHEMA, PG_CATALOG};

/// Where a built-in object belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Home {
    Schema(u32),
    Extension(&'static str),
}

#[derive(Clone, Debug)]
pub(crate) struct Procedure {
    pub(crate) oid: u32,
    pub(crate) name: &'static str,
    pub(crate) home: Home,
    /// f for a function, a for an aggregate, w for a window function.
    pub(crate) kind: char,
    pub(crate) result: u32,
    pub(crate) returns_set: bool,
    pub(crate) strict: bool,
    pub(crate) volatility: Volatility,
    pub(crate) parallel: char,
    /// Whether the row of a type, or of a part of text search, names it.
    pub(crate) is_support: bool,
    pub(crate) parameters: Vec<Parameter>,
    /// The types of the inputs.
    pub(crate) arguments: Vec<u32>,
}

#[derive(Clone, Debug)]
pub(crate) struct Operator {
    pub(crate) oid: u32,
    pub(crate) symbol: &'static str,
    pub(crate) home: Home,
    /// 0 for a prefix operator.
    pub(crate) left: u32,
    pub(crate) right: u32,
    pub(crate) result: u32,
    pub(crate) function: u32,
    pub(crate) commutator: u32,
    pub(crate) negator: u32,
    pub(crate) merges: bool,
    pub(crate) hashes: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Cast {
    pub(crate) source: u32,
    pub(crate) target: u32,
    pub(crate) function: u32,
    /// f for a function, b if the value stays as it is, i for the way over its text.
    pub(crate) method: char,
}

pub(crate) struct Family {
    pub(crate) oid: u32,
    pub(crate) method: u32,
    pub(crate) name: &'static str,
}

/// An operator of a family.
pub(crate) struct FamilyMember {
    pub(crate) family: u32,
    pub(crate) strategy: u32,
    pub(crate) operator: u32,
    /// Of an operator that orders by distance; 0 for one that searches.
    pub(crate) sort_family: u32,
}

/// Sorted by number, as are the operators.
pub(crate) static PROCEDURES: LazyLock<Vec<Procedure>> =
    LazyLock::new(|| read_all(include_str!("declarations/procedures.txt"), read_procedure));

pub(crate) static OPERATORS: LazyLock<Vec<Operator>> =
    LazyLock::new(|| read_all(include_str!("declarations/operators.txt"), read_operator));

pub(crate) static CASTS: LazyLock<Vec<Cast>> =
    LazyLock::new(|| read_all(include_str!("declarations/casts.txt"), read_cast));

/// Without those of extensions, which have the number and name of their only class.
pub(crate) static FAMILIES: LazyLock<Vec<Family>> = LazyLock::new(|| {
    read_all(include_str!("declarations/families.txt"), |line| {
        let [oid, method, name] = words(line)?;
        Some(Family { oid: oid.parse().ok()?, method: method.parse().ok()?, name })
    })
});

pub(crate) static FAMILY_MEMBERS: LazyLock<Vec<FamilyMember>> = LazyLock::new(|| {
    read_all(include_str!("declarations/family_members.txt"), |line| {
        let [family, strategy, operator, sort_family] = numbers(words(line)?)?;
        Some(FamilyMember { family, strategy, operator, sort_family })
    })
});

pub(crate) fn procedure(oid: u32) -> Option<&'static Procedure> {
    let at = PROCEDURES.binary_search_by_key(&oid, |procedure| procedure.oid).ok()?;
    Some(&PROCEDURES[at])
}

impl Home {
    /// `None` if the extension is not installed.
    pub(crate) fn schema(self, catalog: &Catalog) -> Option<u32> {
        match self {
            Self::Schema(schema) => Some(schema),
            Self::Extension(name) => Some(catalog.extension_named(name)?.schema),
        }
    }

    fn read(word: &'static str) -> Self {
        match word {
            "-" => Self::Schema(PG_CATALOG),
            "information_schema" => Self::Schema(INFORMATION_SCHEMA),
            extension => Self::Extension(extension),
        }
    }
}

impl Procedure {
    /// The types that a call brings: for a variadic parameter, that of one element.
    pub(crate) fn call_types(&self) -> Vec<u32> {
        let inputs = self.parameters.iter().filter(|parameter| parameter.mode.is_input());
        let kind = |input: &Parameter| match input.is_variadic {
            true => element_of(input.data_type.oid).unwrap_or(oid::ANY),
            false => input.data_type.oid,
        };
        inputs.map(kind).collect()
    }

    /// The function as the catalogs describe it. `None` if its extension is not installed.
    pub(crate) fn described(&self, catalog: &Catalog) -> Option<Routine> {
        Some(Routine {
            oid: self.oid,
            schema: self.home.schema(catalog)?,
            name: self.name.to_owned(),
            access: Default::default(),
            is_procedure: false,
            aggregation: None,
            parameters: self.parameters.clone(),
            result: DataType::plain(self.result),
            domain: None,
            returns_set: self.returns_set,
            language: Language::Sql,
            body: self.name.to_owned(),
            standard_body: None,
            volatility: self.volatility,
            strict: self.strict,
            security_definer: false,
            runs_as_owner: false,
            leakproof: false,
            parallel: self.parallel,
            cost: Some(1.0),
            rows: None,
            settings: Vec::new(),
            owner: String::new(),
            settled_for: 0,
            collation: Default::default(),
            comment: None,
        })
    }
}

fn read_all<T>(text: &'static str, read: impl Fn(&'static str) -> Option<T>) -> Vec<T> {
    text.lines().map(|line| read(line).expect("the declarations are complete")).collect()
}

fn words<const COUNT: usize>(line: &str) -> Option<[&str; COUNT]> {
    line.split(' ').collect::<Vec<_>>().try_into().ok()
}

fn numbers<const COUNT: usize>(words: [&str; COUNT]) -> Option<[u32; COUNT]> {
    words.iter().map(|word| word.parse().ok()).collect::<Option<Vec<u32>>>()?.try_into().ok()
}

/// `number;name;home;kind;result;flags;parameter;…`
fn read_procedure(line: &'static str) -> Option<Procedure> {
    let fields: Vec<&str> = line.split(';').collect();
    let ([oid, name, home, kind, result, flags], parameters) = fields.split_first_chunk()?;
    let &[returns_set, strict, volatility, parallel, is_support] = flags.as_bytes() else {
        return None;
    };
    let parameters: Vec<_> =
        parameters.iter().map(|text| read_parameter(text)).collect::<Option<_>>()?;
    let inputs = parameters.iter().filter(|parameter| parameter.mode.is_input());
    Some(Procedure {
        oid: oid.parse().ok()?,
        name,
        home: Home::read(home),
        kind: kind.chars().next()?,
        result: result.parse().ok()?,
        returns_set: returns_set == b't',
        strict: strict == b't',
        volatility: match volatility {
            b'i' => Volatility::Immutable,
            b's' => Volatility::Stable,
            _ => Volatility::Volatile,
        },
        parallel: parallel.into(),
        is_support: is_support == b't',
        arguments: inputs.map(|input| input.data_type.oid).collect(),
        parameters,
    })
}

/// `mode type name default`, of which the last two may be missing.
fn read_parameter(text: &str) -> Option<Parameter> {
    let mut words = text.splitn(4, ' ');
    let mode = words.next()?;
    Some(Parameter {
        mode: match mode {
            "o" => Mode::Out,
            "b" => Mode::InOut,
            "t" => Mode::Table,
            _ => Mode::In,
        },
        is_variadic: mode == "v",
        data_type: DataType::plain(words.next()?.parse().ok()?),
        name: words.next().unwrap_or_default().to_owned(),
        default: words.next().map(str::to_owned),
        domain: None,
    })
}

fn read_operator(line: &'static str) -> Option<Operator> {
    let [oid, symbol, home, rest @ .., flags] = words::<10>(line)?;
    let [left, right, result, function, commutator, negator] = numbers(rest)?;
    Some(Operator {
        oid: oid.parse().ok()?,
        symbol,
        home: Home::read(home),
        left,
        right,
        result,
        function,
        commutator,
        negator,
        merges: flags.starts_with('t'),
        hashes: flags.ends_with('t'),
    })
}

fn read_cast(line: &'static str) -> Option<Cast> {
    let [source, target, function, method] = words(line)?;
    let [source, target, function] = numbers([source, target, function])?;
    Some(Cast { source, target, function, method: method.chars().next()? })
}
