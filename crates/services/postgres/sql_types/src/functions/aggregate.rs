//! Aggregates: one value for many rows.

use std::sync::Arc;

use crate::error::{Error, state};
use crate::functions::{CallContext, refuse};
use crate::value::cast::{fits, integer_out_of_range};
use crate::value::data_type::{DataType, array_of, category, display_name, element_of, oid};
use crate::value::datum::{Array, Datum, Row};
use crate::value::interval::Interval;
use crate::value::json::Json;
use crate::value::jsonb::Jsonb;
use crate::value::numeric::{Numeric, square_root_to};
use crate::value::range::{self, Range};
use crate::vector::{Precision, functions as vectors, is_vector};
use crate::work::{Result, Stop};

use super::bits;
use super::buffer::{TextBuffer, TreeBuffer, joined_bytes};
use super::json::constructors::refuse_equal_keys;
use super::json::{to_json, to_json_text, to_key, write_key};
use super::regression::{Moments, Statistic};

#[derive(Debug)]
pub struct Aggregate {
    name: &'static str,
    /// `None` for any number.
    arguments: usize,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    CountRows,
    Count,
    Sum,
    Average,
    Least,
    Greatest,
    All,
    Any,
    Array,
    Text,
    Json,
    JsonObject,
    Variance {
        population: bool,
        root: bool,
    },
    BitAnd,
    BitOr,
    BitXor,
    /// What ranges or multiranges cover, or have in common.
    Ranges {
        intersects: bool,
    },
    /// Of pairs of floats.
    Pairs(Statistic),
    /// Of a fraction and the values in their order.
    Percentile {
        continuous: bool,
    },
    Mode,
    /// Which of its arguments the row is not grouped by.
    Grouping,
    /// Of CREATE AGGREGATE. The caller computes the state.
    Fold,
}

const fn aggregate(name: &'static str, arguments: usize, kind: Kind) -> Aggregate {
    Aggregate { name, arguments, kind }
}

static AGGREGATES: &[Aggregate] = &[
    aggregate("count", 0, Kind::CountRows),
    aggregate("count", 1, Kind::Count),
    aggregate("sum", 1, Kind::Sum),
    aggregate("avg", 1, Kind::Average),
    aggregate("min", 1, Kind::Least),
    aggregate("max", 1, Kind::Greatest),
    aggregate("bool_and", 1, Kind::All),
    aggregate("every", 1, Kind::All),
    aggregate("bool_or", 1, Kind::Any),
    aggregate("array_agg", 1, Kind::Array),
    aggregate("string_agg", 2, Kind::Text),
    aggregate("json_agg", 1, Kind::Json),
    aggregate("jsonb_agg", 1, Kind::Json),
    aggregate("json_object_agg", 2, Kind::JsonObject),
    aggregate("jsonb_object_agg", 2, Kind::JsonObject),
    aggregate("variance", 1, Kind::Variance { population: false, root: false }),
    aggregate("var_samp", 1, Kind::Variance { population: false, root: false }),
    aggregate("var_pop", 1, Kind::Variance { population: true, root: false }),
    aggregate("stddev", 1, Kind::Variance { population: false, root: true }),
    aggregate("stddev_samp", 1, Kind::Variance { population: false, root: true }),
    aggregate("stddev_pop", 1, Kind::Variance { population: true, root: true }),
    aggregate("bit_and", 1, Kind::BitAnd),
    aggregate("bit_or", 1, Kind::BitOr),
    aggregate("range_agg", 1, Kind::Ranges { intersects: false }),
    aggregate("range_intersect_agg", 1, Kind::Ranges { intersects: true }),
    aggregate("bit_xor", 1, Kind::BitXor),
    aggregate("regr_count", 2, Kind::Pairs(Statistic::Count)),
    aggregate("regr_sxx", 2, Kind::Pairs(Statistic::SquaresOfX)),
    aggregate("regr_syy", 2, Kind::Pairs(Statistic::SquaresOfY)),
    aggregate("regr_sxy", 2, Kind::Pairs(Statistic::Products)),
    aggregate("regr_avgx", 2, Kind::Pairs(Statistic::AverageOfX)),
    aggregate("regr_avgy", 2, Kind::Pairs(Statistic::AverageOfY)),
    aggregate("regr_r2", 2, Kind::Pairs(Statistic::Determination)),
    aggregate("regr_slope", 2, Kind::Pairs(Statistic::Slope)),
    aggregate("regr_intercept", 2, Kind::Pairs(Statistic::Intercept)),
    aggregate("covar_pop", 2, Kind::Pairs(Statistic::Covariance { population: true })),
    aggregate("covar_samp", 2, Kind::Pairs(Statistic::Covariance { population: false })),
    aggregate("corr", 2, Kind::Pairs(Statistic::Correlation)),
    aggregate("any_value", 1, Kind::Least),
    aggregate("jsonb_agg_strict", 1, Kind::Json),
    aggregate("json_agg_strict", 1, Kind::Json),
    aggregate("json_object_agg_strict", 2, Kind::JsonObject),
    aggregate("json_object_agg_unique", 2, Kind::JsonObject),
    aggregate("json_object_agg_unique_strict", 2, Kind::JsonObject),
    aggregate("jsonb_object_agg_strict", 2, Kind::JsonObject),
    aggregate("jsonb_object_agg_unique", 2, Kind::JsonObject),
    aggregate("jsonb_object_agg_unique_strict", 2, Kind::JsonObject),
    aggregate("percentile_cont", 2, Kind::Percentile { continuous: true }),
    aggregate("percentile_disc", 2, Kind::Percentile { continuous: false }),
    aggregate("mode", 1, Kind::Mode),
    aggregate("grouping", 0, Kind::Grouping),
];

/// Stands for all aggregates of users. It has no signature of its own.
pub static FOLD: Aggregate = aggregate("", 0, Kind::Fold);

/// Finds an aggregate that takes this many arguments.
pub fn find_aggregate(name: &str, arguments: usize) -> Option<&'static Aggregate> {
    let takes = |found: &&Aggregate| {
        found.arguments == arguments || (found.kind == Kind::Grouping && arguments > 0)
    };
    AGGREGATES.iter().filter(|found| found.name == name).find(takes)
}

/// `None` if there is no such function.
fn percentile_signature(types: &[DataType], continuous: bool) -> Option<(Vec<DataType>, DataType)> {
    let value = types.get(1).map_or(oid::TEXT, |kind| kind.oid);
    let value = match value {
        oid::INTERVAL => value,
        _ if !continuous => value,
        _ if category(value) == 'N' => oid::FLOAT8,
        _ => return None,
    };
    let is_single = element_of(types.first()?.oid).is_none();
    let fraction = if is_single { Some(oid::FLOAT8) } else { array_of(oid::FLOAT8) };
    let result = if is_single { Some(value) } else { array_of(value) };
    Some(([fraction?, value].map(DataType::plain).to_vec(), DataType::plain(result?)))
}

impl Aggregate {
    /// Its value follows from the grouping set, not from rows.
    pub fn is_grouping(&self) -> bool {
        self.kind == Kind::Grouping
    }

    /// Whether its accumulator keeps something of each row.
    pub fn collects(&self) -> bool {
        use Kind::{Array, Fold, Json, JsonObject, Ranges, Text};
        matches!(self.kind, Array | Fold | Text | Json | JsonObject | Ranges { intersects: false })
    }

    /// For percentiles and the mode: the argument among whose values it [picks](Accumulator::pick).
    pub fn picked_argument(&self) -> Option<usize> {
        matches!(self.kind, Kind::Percentile { .. } | Kind::Mode).then(|| self.arguments - 1)
    }

    /// For `min` and `max`: how its value compares with the others.
    pub fn extreme(&self) -> Option<std::cmp::Ordering> {
        match self.kind {
            Kind::Least => Some(std::cmp::Ordering::Less),
            Kind::Greatest => Some(std::cmp::Ordering::Greater),
            _ => None,
        }
    }

    /// The types that the arguments get, and that of the result.
    pub fn signature(&self, types: &[DataType]) -> Result<(Vec<DataType>, DataType), Error> {
        let known = |kind: DataType| if kind.oid == oid::UNKNOWN { DataType::TEXT } else { kind };
        let types: Vec<DataType> = types.iter().copied().map(known).collect();
        let first = types.first().copied().unwrap_or(DataType::TEXT);
        let undefined = || {
            let shown: Vec<String> = types.iter().map(|kind| display_name(*kind)).collect();
            let message = format!("function {}({}) does not exist", self.name, shown.join(", "));
            Error::new(state::UNDEFINED_FUNCTION, message)
        };
        let number = category(first.oid) == 'N';
        let result = match self.kind {
            Kind::CountRows | Kind::Count => oid::INT8,
            Kind::Sum | Kind::Average if is_vector(first.oid) => first.oid,
            Kind::Sum => match first.oid {
                oid::INT2 | oid::INT4 => oid::INT8,
                oid::INT8 | oid::NUMERIC => oid::NUMERIC,
                other @ (oid::FLOAT4 | oid::FLOAT8 | oid::INTERVAL) => other,
                _ => return Err(undefined()),
            },
            Kind::Average => match first.oid {
                oid::FLOAT4 | oid::FLOAT8 => oid::FLOAT8,
                oid::INTERVAL => oid::INTERVAL,
                _ if number => oid::NUMERIC,
                _ => return Err(undefined()),
            },
            Kind::Variance { .. } => match first.oid {
                oid::FLOAT4 | oid::FLOAT8 => oid::FLOAT8,
                _ if number => oid::NUMERIC,
                _ => return Err(undefined()),
            },
            Kind::Least | Kind::Greatest => match first.oid {
                oid::VARCHAR | oid::NAME => oid::TEXT,
                oid::BOOL | oid::JSON | oid::JSONB | oid::UUID if self.name != "any_value" => {
                    return Err(undefined());
                }
                other => other,
            },
            Kind::All | Kind::Any => oid::BOOL,
            Kind::Array if element_of(first.oid).is_some() => first.oid,
            Kind::Array => array_of(first.oid).ok_or_else(undefined)?,
            Kind::Text if first.oid == oid::BYTEA => oid::BYTEA,
            Kind::Text => oid::TEXT,
            Kind::Json | Kind::JsonObject if self.name.starts_with("jsonb") => oid::JSONB,
            Kind::Json | Kind::JsonObject => oid::JSON,
            Kind::BitAnd | Kind::BitOr | Kind::BitXor if first.oid == oid::VARBIT => oid::BIT,
            Kind::BitAnd | Kind::BitOr | Kind::BitXor | Kind::Mode => first.oid,
            Kind::Ranges { intersects: true } if range::is_any(first.oid) => first.oid,
            Kind::Ranges { .. } => {
                let of_range = range::multirange_of(first.oid);
                of_range.or(range::range_of(first.oid).map(|_| first.oid)).ok_or_else(undefined)?
            }
            Kind::Pairs(Statistic::Count) => oid::INT8,
            Kind::Pairs(_) => oid::FLOAT8,
            Kind::Grouping => oid::INT4,
            Kind::Fold => return Err(undefined()),
            Kind::Percentile { continuous } => {
                return percentile_signature(&types, continuous).ok_or_else(undefined);
            }
        };
        let wanted = match self.kind {
            Kind::All | Kind::Any => vec![DataType::BOOL],
            Kind::Text => vec![DataType::plain(result); 2],
            Kind::Pairs(_) => vec![DataType::plain(oid::FLOAT8); 2],
            _ => types,
        };
        Ok((wanted, DataType::plain(result)))
    }

    pub fn start(&self, types: &[DataType], result: DataType) -> Accumulator {
        Accumulator {
            kind: self.kind,
            omits_nulls: self.name.ends_with("_strict"),
            has_unique_keys: self.name.contains("_unique"),
            types: types.to_vec(),
            result,
            count: 0,
            value: Datum::Null,
            moments: Moments::default(),
            exact_squares: (Numeric::ZERO, Numeric::ZERO),
            values: Vec::new(),
        }
    }
}

/// Arrays become rows of another one, and so have to be alike.
fn check_row(first: Option<&Datum>, next: &Datum) -> Result<()> {
    let Datum::Array(next) = next else {
        return refuse(state::NULL_NOT_ALLOWED, "cannot accumulate null arrays");
    };
    match first {
        None if next.dimensions.is_empty() => {
            refuse(state::ARRAY_SUBSCRIPT, "cannot accumulate empty arrays")
        }
        Some(Datum::Array(first)) if first.dimensions != next.dimensions => {
            let message = "cannot accumulate arrays of different dimensionality";
            refuse(state::ARRAY_SUBSCRIPT, message)
        }
        _ => Ok(()),
    }
}

/// An aggregate while rows are added to it.
#[derive(Clone)]
pub struct Accumulator {
    kind: Kind,
    /// These two are for JSON.
    omits_nulls: bool,
    has_unique_keys: bool,
    types: Vec<DataType>,
    result: DataType,
    count: i64,
    value: Datum,
    /// For variances of floats.
    moments: Moments,
    /// For variances of exact numbers: sum, and sum of squares.
    exact_squares: (Numeric, Numeric),
    values: Vec<Datum>,
}

impl Accumulator {
    /// Whether runs of rows can be added up apart. Floats cannot: they would be rounded otherwise.
    pub fn is_divisible(&self) -> bool {
        match self.kind {
            Kind::Sum | Kind::Average | Kind::Variance { .. } => {
                !matches!(self.result.oid, oid::FLOAT4 | oid::FLOAT8) && !is_vector(self.result.oid)
            }
            Kind::CountRows
            | Kind::Count
            | Kind::Least
            | Kind::Greatest
            | Kind::All
            | Kind::Any
            | Kind::BitAnd
            | Kind::BitOr
            | Kind::BitXor => true,
            _ => false,
        }
    }

    /// What its rows have added, if it [can be divided](Self::is_divisible).
    pub fn partial(&self) -> Row {
        let mut partial = vec![Datum::Int(self.count), self.value.clone()];
        if matches!(self.kind, Kind::Variance { .. }) {
            let (sum, squares) = self.exact_squares.clone();
            partial.extend([sum, squares].map(Datum::numeric));
        }
        partial
    }

    /// Adds the [partial](Self::partial) of rows that follow those which it has.
    pub fn add_partial(&mut self, later: &[Datum], context: &mut CallContext<'_>) -> Result<()> {
        let count = self.count + later[0].as_int().unwrap_or(0);
        if let [_, _, Datum::Numeric(later_sum), Datum::Numeric(later_squares)] = later {
            let (sum, squares) = &self.exact_squares;
            self.exact_squares = (sum.add(later_sum)?, squares.add(later_squares)?);
        }
        // The sum or extreme of some rows counts as one row does.
        self.add(&later[1..2], context)?;
        self.count = count;
        Ok(())
    }

    /// A percentile or the mode of `count` sorted values without NULL, which `value_at` reads. No
    /// rows are added for these.
    pub fn pick<E: From<Stop>>(
        &self,
        fraction: &Datum,
        count: usize,
        value_at: impl FnMut(usize) -> Result<Datum, E>,
    ) -> Result<Datum, E> {
        let Kind::Percentile { continuous } = self.kind else {
            return super::percentile::most_frequent(count, value_at);
        };
        let element = element_of(self.result.oid).unwrap_or(self.result.oid);
        super::percentile::percentile(fraction, count, value_at, continuous, element)
    }

    /// The state of a [fold](FOLD); `None` until it has one.
    pub fn state(&self) -> Option<&Datum> {
        (self.count > 0).then_some(&self.value)
    }

    pub fn set_state(&mut self, state: Datum) {
        (self.count, self.value) = (1, state);
    }

    pub fn copied(&self) -> Option<Self> {
        self.values.is_empty().then(|| self.clone())
    }

    pub fn add(&mut self, arguments: &[Datum], context: &mut CallContext<'_>) -> Result<()> {
        let null = Datum::Null;
        let value = arguments.first().unwrap_or(&null);
        match self.kind {
            Kind::CountRows => {
                self.count += 1;
                return Ok(());
            }
            Kind::Array => {
                if self.types.first().is_some_and(|kind| element_of(kind.oid).is_some()) {
                    check_row(self.values.first(), value)?;
                }
                self.values.push(value.clone());
                return Ok(());
            }
            Kind::Json | Kind::JsonObject => {
                let first = self.types.first().copied().unwrap_or(DataType::TEXT);
                self.count += 1;
                return match self.kind {
                    Kind::JsonObject => self.add_member(arguments, first, context),
                    _ if self.omits_nulls && value.is_null() => Ok(()),
                    _ => self.add_json(value, first, context),
                };
            }
            _ if value.is_null() => return Ok(()),
            Kind::Pairs(_) if arguments.get(1).is_none_or(Datum::is_null) => return Ok(()),
            _ => {}
        }
        self.count += 1;
        let first = self.value.is_null();
        match self.kind {
            Kind::Average if is_vector(self.result.oid) => {
                self.value =
                    vectors::add_to_totals(Precision::of(self.result.oid), &self.value, value)?;
            }
            Kind::Sum | Kind::Average => match (&mut self.value, value) {
                (Datum::Numeric(sum), Datum::Numeric(number)) => **sum = sum.add(number)?,
                _ => self.value = self.sum(value)?,
            },
            // Of equal values, such as 1 and 1.0, PostgreSQL keeps the last.
            Kind::Least if first || *value <= self.value => self.value = value.clone(),
            Kind::Greatest if first || *value >= self.value => self.value = value.clone(),
            Kind::All => {
                self.value = Datum::Bool((first || self.value.is_true()) && value.is_true())
            }
            Kind::Any => self.value = Datum::Bool(self.value.is_true() || value.is_true()),
            Kind::Text => {
                if self.count > 1 {
                    self.values.push(arguments.get(1).cloned().unwrap_or_default());
                }
                self.values.push(value.clone());
            }
            Kind::Ranges { intersects: false } => self.values.push(value.clone()),
            Kind::Ranges { .. } if first => self.value = value.clone(),
            Kind::Ranges { .. } => self.intersect(value, context)?,
            Kind::Variance { .. } => self.add_square(value)?,
            Kind::Pairs(_) => self.moments.add(arguments[1].as_float(), value.as_float())?,
            Kind::BitAnd | Kind::BitOr | Kind::BitXor if first => self.value = value.clone(),
            Kind::BitAnd | Kind::BitOr | Kind::BitXor => self.value = self.add_bits(value)?,
            _ => {}
        }
        Ok(())
    }

    fn add_bits(&self, value: &Datum) -> Result<Datum> {
        if self.result.oid == oid::BIT {
            return match self.kind {
                Kind::BitAnd => bits::combine(&self.value, value, "AND", |a, b| a & b),
                Kind::BitOr => bits::combine(&self.value, value, "OR", |a, b| a | b),
                _ => bits::combine(&self.value, value, "XOR", |a, b| a ^ b),
            };
        }
        let (left, right) = (self.value.as_int().unwrap_or(0), value.as_int().unwrap_or(0));
        Ok(Datum::Int(match self.kind {
            Kind::BitAnd => left & right,
            Kind::BitXor => left ^ right,
            _ => left | right,
        }))
    }

    /// Keeps what the ranges so far have in common with another one.
    fn intersect(&mut self, value: &Datum, context: &mut CallContext<'_>) -> Result<()> {
        let is_range = range::bound_type(self.result.oid).is_some();
        let parts = |value: &Datum| match is_range {
            true => vec![Range::of(value)],
            false => range::parts(value),
        };
        let (left, right) = (parts(&self.value), parts(value));
        context.charge(left.len().saturating_mul(right.len()))?;
        let mut common = left.iter().flat_map(|one| right.iter().map(|two| one.intersection(two)));
        self.value = match is_range {
            true => common.next().unwrap_or(Range::EMPTY).into_datum(),
            false => range::multirange(common),
        };
        Ok(())
    }

    fn sum(&self, value: &Datum) -> Result<Datum, Error> {
        Ok(match (&self.value, value) {
            (Datum::Null, Datum::Int(_)) if self.result.oid == oid::NUMERIC => {
                Datum::numeric(value.as_numeric())
            }
            (Datum::Null, _) => value.clone(),
            (Datum::Bytes(_), _) => {
                vectors::add(Precision::of(self.result.oid), &self.value, value)?
            }
            (Datum::Int(left), Datum::Int(right)) => {
                let sum = left.checked_add(*right).filter(|&sum| fits(sum, self.result.oid));
                Datum::Int(sum.ok_or_else(|| integer_out_of_range(self.result.oid))?)
            }
            (Datum::Float(left), Datum::Float(right)) if self.result.oid == oid::FLOAT4 => {
                Datum::Float(f64::from((left + right) as f32))
            }
            (Datum::Float(left), Datum::Float(right)) => Datum::Float(left + right),
            (Datum::Interval(left), Datum::Interval(right)) => {
                let message = "interval out of range";
                let sum = left.plus(*right);
                Datum::Interval(sum.ok_or_else(|| Error::new(state::DATETIME_OVERFLOW, message))?)
            }
            (left, right) => Datum::numeric(left.as_numeric().add(&right.as_numeric())?),
        })
    }

    fn add_square(&mut self, value: &Datum) -> Result<()> {
        if self.result.oid == oid::FLOAT8 {
            return self.moments.add(value.as_float(), value.as_float());
        }
        let number = value.as_numeric();
        let (sum, squares) = &self.exact_squares;
        let square = number.multiply(&number)?;
        self.exact_squares = (sum.add(&number)?, squares.add(&square)?);
        Ok(())
    }

    fn variance(&self, population: bool, root: bool) -> Result<Datum> {
        let divisor = if population { self.count } else { self.count - 1 };
        if divisor < 1 {
            return Ok(Datum::Null);
        }
        if self.result.oid == oid::FLOAT8 {
            let variance = self.moments.variance(divisor);
            return Ok(Datum::Float(if root { variance.sqrt() } else { variance }));
        }
        let (sum, squares) = &self.exact_squares;
        if !sum.is_finite() {
            return Ok(Datum::numeric(Numeric::NotANumber));
        }
        let count = Numeric::from(self.count);
        let numerator = count.multiply(squares)?.subtract(&sum.multiply(sum)?)?;
        if numerator.is_zero() || numerator.is_negative() {
            return Ok(Datum::numeric(Numeric::ZERO));
        }
        let denominator = count.multiply(&Numeric::from(divisor))?;
        let variance = numerator.divide(&denominator)?;
        let scale = variance.scale();
        Ok(Datum::numeric(if root { square_root_to(&variance, scale)? } else { variance }))
    }

    pub fn finish(self, context: &mut CallContext<'_>) -> Result<Datum> {
        match self.kind {
            Kind::CountRows | Kind::Count => Ok(Datum::Int(self.count)),
            Kind::Average if self.value.is_null() => Ok(Datum::Null),
            Kind::Average => Ok(match &self.value {
                Datum::Float(sum) => Datum::Float(sum / self.count as f64),
                sums @ Datum::Bytes(_) => {
                    vectors::average(Precision::of(self.result.oid), sums, self.count)?
                }
                Datum::Interval(sum) => {
                    let average = sum.divide(self.count as f64);
                    Datum::Interval(average.unwrap_or(Interval::default()))
                }
                sum => Datum::numeric(sum.as_numeric().divide(&Numeric::from(self.count))?),
            }),
            Kind::Array if self.values.is_empty() => Ok(Datum::Null),
            Kind::Array => Ok(self.array()),
            Kind::Text if self.count == 0 => Ok(Datum::Null),
            Kind::Text if self.result.oid == oid::BYTEA => {
                joined_bytes(self.values.iter().map(Datum::as_bytes), context)
            }
            Kind::Text => TextBuffer::joined(self.values.iter().map(Datum::as_text), context),
            Kind::Json | Kind::JsonObject if self.count == 0 => Ok(Datum::Null),
            Kind::Json | Kind::JsonObject => self.json(context),
            Kind::Variance { population, root } => self.variance(population, root),
            Kind::Ranges { intersects: false } if self.values.is_empty() => Ok(Datum::Null),
            Kind::Ranges { intersects: false } => {
                let is_range = range::multirange_of(self.types[0].oid).is_some();
                let parts = self.values.iter().flat_map(|value| match is_range {
                    true => vec![Range::of(value)],
                    false => range::parts(value),
                });
                Ok(range::multirange(parts))
            }
            Kind::Pairs(statistic) => Ok(self.moments.statistic(statistic, self.count)),
            _ => Ok(self.value),
        }
    }

    /// Arrays as elements make one array with another dimension.
    fn array(self) -> Datum {
        let Some(Datum::Array(first)) = self.values.first() else {
            let element = element_of(self.result.oid).unwrap_or(oid::TEXT);
            return Datum::array(element, self.values);
        };
        let mut dimensions = vec![(i32::try_from(self.values.len()).unwrap_or(i32::MAX), 1)];
        dimensions.extend(&first.dimensions);
        let element = first.element;
        let elements = |value: &Datum| match value {
            Datum::Array(array) => array.values.clone(),
            _ => Vec::new(),
        };
        let values = self.values.iter().flat_map(elements).collect();
        Datum::Array(Arc::new(Array { element, dimensions, values }))
    }

    /// json keeps the text of each value.
    fn add_member(
        &mut self,
        pair: &[Datum],
        key: DataType,
        context: &mut CallContext<'_>,
    ) -> Result<()> {
        if pair[0].is_null() {
            return refuse(state::INVALID_PARAMETER_VALUE, "field name must not be null");
        }
        self.values.push(to_key(&pair[0], key, &context.forms));
        if self.omits_nulls && pair[1].is_null() {
            // Its key still counts among those that must differ.
            self.values.push(Datum::Null);
            return Ok(());
        }
        let second = self.types.get(1).copied().unwrap_or(DataType::TEXT);
        self.add_json(&pair[1], second, context)
    }

    fn add_json(
        &mut self,
        value: &Datum,
        kind: DataType,
        context: &mut CallContext<'_>,
    ) -> Result<()> {
        self.values.push(match self.result.oid {
            oid::JSON => to_json_text(value, kind, context)?,
            _ => Datum::json(to_json(value, kind, &mut TreeBuffer::new(context))?),
        });
        Ok(())
    }

    fn json_text(&self, context: &mut CallContext<'_>) -> Result<Datum> {
        if self.kind == Kind::JsonObject {
            let mut out = TextBuffer::default();
            out.push("{ ", context)?;
            for (position, pair) in self.values.chunks(2).enumerate() {
                write_key(position, pair[0].as_text(), &mut out, context)?;
                out.push(pair[1].as_text(), context)?;
            }
            return out.push(" }", context).map(|()| out.finish());
        }
        // Rows and arrays get lines of their own.
        let first = self.types.first().map_or(oid::TEXT, |kind| kind.oid);
        let has_lines = first == oid::RECORD || matches!(category(first), 'A' | 'C');
        let texts = self.values.iter().map(Datum::as_text).enumerate();
        let parts = texts.flat_map(|(position, text)| match text {
            _ if position == 0 => ["", text],
            _ if has_lines && text != "null" => [", \n ", text],
            _ => [", ", text],
        });
        TextBuffer::joined(["["].into_iter().chain(parts).chain(["]"]), context)
    }

    fn json(mut self, context: &mut CallContext<'_>) -> Result<Datum> {
        if self.has_unique_keys {
            refuse_equal_keys(self.values.iter().step_by(2).map(Datum::as_text), self.result)?;
        }
        if self.omits_nulls && self.kind == Kind::JsonObject {
            let pairs = self.values.chunks(2).filter(|pair| !pair[1].is_null());
            self.values = pairs.flatten().cloned().collect();
        }
        if self.result.oid == oid::JSON {
            return self.json_text(context);
        }
        // Each tree moves into the result, unless a window's frame still shares it.
        let mut tree = TreeBuffer::new(context);
        let mut json = |value: Datum| match value {
            Datum::Json(Jsonb::Tree(own)) => Arc::try_unwrap(own).or_else(|it| tree.copy(&it)),
            _ => Ok(Json::Null),
        };
        let mut values = self.values.into_iter();
        let result = match self.kind {
            Kind::JsonObject => {
                let pairs = std::iter::from_fn(|| values.next().zip(values.next()));
                let fields = pairs.map(|(key, value)| Ok((key.as_text().to_owned(), json(value)?)));
                Json::object(fields.collect::<Result<_>>()?)
            }
            _ => Json::Array(values.map(json).collect::<Result<_>>()?),
        };
        Ok(Datum::json(result))
    }
}
