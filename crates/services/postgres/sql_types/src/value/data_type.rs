//! Data types: their numbers, names and kinds, exactly PostgreSQL's.
//!
//! Not here: types that users create (`catalog`), and conversions between types (`cast`).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::derivation::Derivation;
use super::domain::DomainOid;
use super::interval_text::Range;

/// Numbers that drivers know by heart.
pub mod oid {
    pub const BOOL: u32 = 16;
    pub const BYTEA: u32 = 17;
    pub const CHAR: u32 = 18;
    pub const NAME: u32 = 19;
    pub const NAME_ARRAY: u32 = 1003;
    pub const INT8: u32 = 20;
    pub const INT2: u32 = 21;
    pub const INT2VECTOR: u32 = 22;
    pub const INT4: u32 = 23;
    pub const REGPROC: u32 = 24;
    pub const TEXT: u32 = 25;
    pub const OID: u32 = 26;
    pub const TID: u32 = 27;
    pub const XID: u32 = 28;
    pub const CID: u32 = 29;
    pub const OIDVECTOR: u32 = 30;
    pub const JSON: u32 = 114;
    pub const PG_NODE_TREE: u32 = 194;
    pub const POINT: u32 = 600;
    pub const BOX: u32 = 603;
    pub const CIDR: u32 = 650;
    pub const FLOAT4: u32 = 700;
    pub const FLOAT8: u32 = 701;
    pub const UNKNOWN: u32 = 705;
    pub const CIRCLE: u32 = 718;
    pub const MACADDR8: u32 = 774;
    pub const MACADDR: u32 = 829;
    pub const INET: u32 = 869;
    pub const FLOAT4_ARRAY: u32 = 1021;
    pub const BPCHAR: u32 = 1042;
    pub const VARCHAR: u32 = 1043;
    pub const DATE: u32 = 1082;
    pub const TIME: u32 = 1083;
    pub const TIMESTAMP: u32 = 1114;
    pub const TIMESTAMPTZ: u32 = 1184;
    pub const INTERVAL: u32 = 1186;
    pub const TIMETZ: u32 = 1266;
    pub const BIT: u32 = 1560;
    pub const VARBIT: u32 = 1562;
    pub const NUMERIC: u32 = 1700;
    pub const REFCURSOR: u32 = 1790;
    pub const REGPROCEDURE: u32 = 2202;
    pub const REGOPER: u32 = 2203;
    pub const REGOPERATOR: u32 = 2204;
    pub const REGCLASS: u32 = 2205;
    pub const REGTYPE: u32 = 2206;
    pub const RECORD: u32 = 2249;
    pub const CSTRING: u32 = 2275;
    pub const ANY: u32 = 2276;
    pub const ANYARRAY: u32 = 2277;
    pub const VOID: u32 = 2278;
    pub const TRIGGER: u32 = 2279;
    pub const ANYELEMENT: u32 = 2283;
    pub const ANYNONARRAY: u32 = 2776;
    pub const ANYENUM: u32 = 3500;
    pub const UUID: u32 = 2950;
    pub const TSVECTOR: u32 = 3614;
    pub const TSQUERY: u32 = 3615;
    pub const REGCONFIG: u32 = 3734;
    pub const ANYCOMPATIBLE: u32 = 5077;
    pub const ANYCOMPATIBLEARRAY: u32 = 5078;
    pub const TXID_SNAPSHOT: u32 = 2970;
    pub const PG_SNAPSHOT: u32 = 5038;
    pub const XID8: u32 = 5069;
    pub const PG_LSN: u32 = 3220;
    pub const REGDICTIONARY: u32 = 3769;
    pub const JSONB: u32 = 3802;
    pub const ANYRANGE: u32 = 3831;
    pub const INT4RANGE: u32 = 3904;
    pub const NUMRANGE: u32 = 3906;
    pub const TSRANGE: u32 = 3908;
    pub const TSTZRANGE: u32 = 3910;
    pub const DATERANGE: u32 = 3912;
    pub const INT8RANGE: u32 = 3926;
    pub const JSONPATH: u32 = 4072;
    pub const REGNAMESPACE: u32 = 4089;
    pub const ACLITEM: u32 = 1033;
    pub const REGROLE: u32 = 4096;
    pub const REGCOLLATION: u32 = 4191;
    pub const INT4MULTIRANGE: u32 = 4451;
    pub const NUMMULTIRANGE: u32 = 4532;
    pub const TSMULTIRANGE: u32 = 4533;
    pub const TSTZMULTIRANGE: u32 = 4534;
    pub const DATEMULTIRANGE: u32 = 4535;
    pub const INT8MULTIRANGE: u32 = 4536;
    pub const ANYMULTIRANGE: u32 = 4537;
    /// Types of extensions, which have no fixed numbers in PostgreSQL.
    pub const CITEXT: u32 = 16_000;
    pub const HSTORE: u32 = 16_002;
    pub const VECTOR: u32 = 16_004;
    pub const HALFVEC: u32 = 16_006;
    pub const LTREE: u32 = 16_008;
    pub const LQUERY: u32 = 16_010;
    pub const LTXTQUERY: u32 = 16_012;
    pub const CUBE: u32 = 16_014;
    pub const EARTH: u32 = 16_016;
    /// Numbers from here on belong to what users create.
    pub const FIRST_USER: u32 = 16_384;
}

/// A type with its modifier, such as the length of a varchar, its collation and its domain.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub struct DataType {
    pub oid: u32,
    /// -1 if there is none.
    pub modifier: i32,
    #[serde(default, skip_serializing_if = "Derivation::is_default")]
    pub collation: Derivation,
    /// Descriptors store it beside the type.
    #[serde(skip)]
    pub domain: DomainOid,
}

/// What pg_type says about a built-in type.
#[derive(Clone, Debug)]
pub struct Builtin {
    pub oid: u32,
    pub name: String,
    pub size: i16,
    pub by_value: bool,
    pub kind: char,
    pub category: char,
    pub preferred: bool,
    pub element: u32,
    pub array: u32,
    pub align: char,
    pub storage: char,
    pub collation: u32,
    /// What reads and writes it in PostgreSQL: input, output, receive, send, and two for modifiers.
    pub functions: [u32; 6],
}

pub const ARRAY_FUNCTIONS: [u32; 6] = [750, 751, 2400, 2401, 0, 0];
pub const ENUM_FUNCTIONS: [u32; 6] = [3506, 3507, 3532, 3533, 0, 0];

static BUILTINS: LazyLock<BTreeMap<u32, Builtin>> = LazyLock::new(|| {
    let mut types = BTreeMap::new();
    for line in include_str!("data_types.txt").lines() {
        let entry = read_builtin(line).expect("the table of types is complete");
        if entry.array != 0 {
            types.insert(entry.array, array_of_builtin(&entry));
        }
        types.insert(entry.oid, entry);
    }
    types
});

fn read_builtin(line: &str) -> Option<Builtin> {
    let mut words = line.split(' ');
    let mut word = || words.next();
    let letter = |text: &str| text.chars().next();
    Some(Builtin {
        oid: word()?.parse().ok()?,
        name: word()?.to_owned(),
        size: word()?.parse().ok()?,
        by_value: word()? == "t",
        kind: letter(word()?)?,
        category: letter(word()?)?,
        preferred: word()? == "t",
        element: word()?.parse().ok()?,
        array: word()?.parse().ok()?,
        align: letter(word()?)?,
        storage: letter(word()?)?,
        collation: word()?.parse().ok()?,
        functions: {
            let numbers = words.map(str::parse).collect::<Result<Vec<u32>, _>>().ok()?;
            numbers.try_into().ok()?
        },
    })
}

fn array_of_builtin(element: &Builtin) -> Builtin {
    Builtin {
        oid: element.array,
        name: format!("_{}", element.name),
        size: -1,
        by_value: false,
        kind: if element.oid == oid::RECORD { 'p' } else { 'b' },
        category: if element.oid == oid::RECORD { 'P' } else { 'A' },
        preferred: false,
        element: element.oid,
        array: 0,
        align: if element.align == 'd' { 'd' } else { 'i' },
        storage: 'x',
        collation: element.collation,
        functions: {
            let [input, output, receive, send, ..] = ARRAY_FUNCTIONS;
            [input, output, receive, send, element.functions[4], element.functions[5]]
        },
    }
}

pub fn builtins() -> impl Iterator<Item = &'static Builtin> {
    BUILTINS.values()
}

pub fn builtin(oid: u32) -> Option<&'static Builtin> {
    BUILTINS.get(&oid)
}

/// Finds a type by the name in pg_type or one of SQL's names.
pub fn builtin_by_name(name: &str) -> Option<u32> {
    let name = match name {
        "int" | "integer" | "serial" | "serial4" => "int4",
        "smallint" | "smallserial" | "serial2" => "int2",
        "bigint" | "bigserial" | "serial8" => "int8",
        "boolean" => "bool",
        "decimal" | "dec" => "numeric",
        "real" => "float4",
        "float" | "double precision" => "float8",
        "character varying" => "varchar",
        "character" => "bpchar",
        "bit varying" => "varbit",
        "timestamp with time zone" => "timestamptz",
        "timestamp without time zone" => "timestamp",
        "time without time zone" => "time",
        "time with time zone" => "timetz",
        name => name,
    };
    BUILTINS.values().find(|entry| entry.name == name).map(|entry| entry.oid)
}

impl DataType {
    pub const BOOL: Self = Self::plain(oid::BOOL);
    pub const INT4: Self = Self::plain(oid::INT4);
    pub const INT8: Self = Self::plain(oid::INT8);
    pub const TEXT: Self = Self::plain(oid::TEXT);
    pub const UNKNOWN: Self = Self::plain(oid::UNKNOWN);

    pub const fn plain(oid: u32) -> Self {
        Self::new(oid, -1)
    }

    pub const fn new(oid: u32, modifier: i32) -> Self {
        Self { oid, modifier, collation: Derivation::Default, domain: DomainOid::NONE }
    }

    /// In bytes; -1 if it varies.
    pub fn size(self) -> i16 {
        match builtin(self.oid) {
            Some(entry) => entry.size,
            None if category(self.oid) != 'E' => -1,
            None => 4,
        }
    }
}

/// Types that users create have even numbers, and arrays of them the next one.
pub fn element_of(array: u32) -> Option<u32> {
    if array >= oid::FIRST_USER {
        return (array % 2 == 1).then(|| array - 1);
    }
    let entry = builtin(array)?;
    let is_array = entry.category == 'A' || entry.element == oid::RECORD;
    (is_array && entry.element != 0).then_some(entry.element)
}

pub fn array_of(element: u32) -> Option<u32> {
    if element >= oid::FIRST_USER {
        return element.is_multiple_of(2).then(|| element + 1);
    }
    builtin(element).map(|entry| entry.array).filter(|&array| array != 0)
}

/// Each relation has a type for its rows, whose number follows from the relation's.
const ROW_TYPES: std::ops::Range<u32> = 0x8000_0000..0xc000_0000;

/// The type of a relation's rows.
pub fn row_type(relation: u32) -> u32 {
    ROW_TYPES.start + 2 * relation
}

/// The relation whose rows have this type.
pub fn relation_of_rows(row_type: u32) -> Option<u32> {
    let is_one = ROW_TYPES.contains(&row_type) && row_type.is_multiple_of(2);
    is_one.then(|| (row_type - ROW_TYPES.start) / 2)
}

/// pg_type's letter: N for numbers, S for strings, D for dates, A for arrays, E for enums, C for
/// rows.
pub fn category(oid: u32) -> char {
    match builtin(oid) {
        Some(entry) => entry.category,
        None if element_of(oid).is_some() => 'A',
        None if relation_of_rows(oid).is_some() => 'C',
        None if super::range::is_user_defined(oid) => 'R',
        None => 'E',
    }
}

/// What stands between the elements in the text of an array. The text of a box has a comma.
pub fn delimiter(element: u32) -> u8 {
    if element == oid::BOX { b';' } else { b',' }
}

/// The arrays of the catalogs that are written with blanks and count from 0.
pub fn is_catalog_vector(oid: u32) -> bool {
    matches!(oid, oid::INT2VECTOR | oid::OIDVECTOR)
}

pub fn is_integer(oid: u32) -> bool {
    matches!(oid, oid::INT2 | oid::INT4 | oid::INT8)
}

/// Whether equal values of two types have equal keys in an index.
pub fn have_same_keys(one: u32, other: u32) -> bool {
    let is_text = |kind| matches!(kind, oid::TEXT | oid::VARCHAR);
    one == other || (is_integer(one) && is_integer(other)) || (is_text(one) && is_text(other))
}

/// Types whose values are texts in memory.
pub fn is_textual(oid: u32) -> bool {
    matches!(
        oid,
        oid::TEXT
            | oid::VARCHAR
            | oid::BPCHAR
            | oid::NAME
            | oid::CHAR
            | oid::UNKNOWN
            | oid::JSON
            | oid::PG_NODE_TREE
            | oid::ACLITEM
            | oid::REFCURSOR
            | oid::CSTRING
    )
}

/// The name that error messages, `format_type` and `pg_typeof` show.
pub fn display_name(data_type: DataType) -> String {
    let modifier = data_type.modifier;
    if let Some(element) = element_of(data_type.oid)
        && !is_catalog_vector(data_type.oid)
    {
        return format!("{}[]", display_name(DataType::new(element, modifier)));
    }
    let length = |name: &str, overhead: i32| match modifier - overhead {
        length if modifier >= 0 => format!("{name}({length})"),
        _ => name.to_owned(),
    };
    let fraction = |name: &str, rest: &str| match modifier {
        0..=6 => format!("{name}({modifier}) {rest}"),
        _ => format!("{name} {rest}"),
    };
    match data_type.oid {
        oid::BOOL => "boolean".to_owned(),
        oid::INT2 => "smallint".to_owned(),
        oid::INT4 => "integer".to_owned(),
        oid::INT8 => "bigint".to_owned(),
        oid::FLOAT4 => "real".to_owned(),
        oid::FLOAT8 => "double precision".to_owned(),
        oid::CHAR => "\"char\"".to_owned(),
        oid::ANY => "\"any\"".to_owned(),
        oid::VARCHAR => length("character varying", 4),
        oid::BPCHAR => length(if modifier < 0 { "bpchar" } else { "character" }, 4),
        oid::BIT => length("bit", 0),
        oid::VECTOR => length("vector", 0),
        oid::HALFVEC => length("halfvec", 0),
        oid::VARBIT => length("bit varying", 0),
        oid::TIMESTAMP => fraction("timestamp", "without time zone"),
        oid::TIMESTAMPTZ => fraction("timestamp", "with time zone"),
        oid::TIME => fraction("time", "without time zone"),
        oid::TIMETZ => fraction("time", "with time zone"),
        oid::INTERVAL => format!("interval{}", Range::of_modifier(modifier).name()),
        oid::NUMERIC if modifier >= 4 => {
            let (precision, scale) = numeric_modifier(modifier);
            format!("numeric({precision},{scale})")
        }
        other => builtin(other).map_or_else(|| other.to_string(), |entry| entry.name.clone()),
    }
}

/// Precision and scale.
pub fn numeric_modifier(modifier: i32) -> (u32, i32) {
    let packed = modifier - 4;
    // The scale has eleven bits and a sign.
    let scale = ((packed & 0x7ff) ^ 1024) - 1024;
    (((packed >> 16) & 0xffff).unsigned_abs(), scale)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_that_psql_shows() {
        let shown = |oid, modifier| display_name(DataType::new(oid, modifier));
        assert_eq!(shown(oid::VARCHAR, 14), "character varying(10)");
        assert_eq!(shown(oid::BPCHAR, 88), "character(84)");
        assert_eq!(shown(oid::NUMERIC, (10 << 16) + 2 + 4), "numeric(10,2)");
        assert_eq!(shown(1007, -1), "integer[]");
        assert_eq!(shown(oid::TIMESTAMP, -1), "timestamp without time zone");
        assert_eq!(builtin_by_name("bigint"), Some(oid::INT8));
        assert_eq!(array_of(oid::TEXT), Some(1009));
    }
}
