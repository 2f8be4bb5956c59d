//! Statistics over floats: variances, and what pairs of numbers have to do with each other.
//!
//! Youngs and Cramer's method (1971), as PostgreSQL has it: sums of squared distances are updated
//! without a mean.

use crate::error::state;
use crate::functions::refuse;
use crate::value::datum::Datum;
use crate::work::Result;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Statistic {
    Count,
    SquaresOfX,
    SquaresOfY,
    Products,
    AverageOfX,
    AverageOfY,
    Determination,
    Slope,
    Intercept,
    Covariance { population: bool },
    Correlation,
}

/// Sums over pairs, whose second part depends on the first.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Moments {
    count: f64,
    x: f64,
    y: f64,
    /// Of the distances from the mean.
    squares_of_x: f64,
    squares_of_y: f64,
    products: f64,
}

impl Moments {
    pub(super) fn add(&mut self, x: f64, y: f64) -> Result<()> {
        let before = *self;
        self.count += 1.0;
        self.x += x;
        self.y += y;
        if before.count == 0.0 {
            let unknown = |value: f64| if value.is_finite() { 0.0 } else { f64::NAN };
            (self.squares_of_x, self.squares_of_y) = (unknown(x), unknown(y));
            self.products = self.squares_of_x + self.squares_of_y;
            return Ok(());
        }
        let distance_of_x = x * self.count - self.x;
        let distance_of_y = y * self.count - self.y;
        let scale = 1.0 / (self.count * before.count);
        self.squares_of_x += distance_of_x * distance_of_x * scale;
        self.squares_of_y += distance_of_y * distance_of_y * scale;
        self.products += distance_of_x * distance_of_y * scale;
        let sums = [self.x, self.y, self.squares_of_x, self.squares_of_y, self.products];
        if sums.iter().any(|sum| sum.is_infinite()) {
            if [x, y, before.x, before.y].iter().all(|value| !value.is_infinite()) {
                return refuse(state::NUMERIC_OUT_OF_RANGE, "value out of range: overflow");
            }
            for sum in [&mut self.squares_of_x, &mut self.squares_of_y, &mut self.products] {
                if sum.is_infinite() {
                    *sum = f64::NAN;
                }
            }
        }
        Ok(())
    }

    pub(super) fn variance(&self, divisor: i64) -> f64 {
        self.squares_of_x / divisor as f64
    }

    pub(super) fn statistic(&self, statistic: Statistic, count: i64) -> Datum {
        let Self { x, y, squares_of_x, squares_of_y, products, count: number } = *self;
        if let Statistic::Count = statistic {
            return Datum::Int(count);
        }
        let value = match statistic {
            _ if count == 0 => None,
            Statistic::Count => None,
            Statistic::SquaresOfX => Some(squares_of_x),
            Statistic::SquaresOfY => Some(squares_of_y),
            Statistic::Products => Some(products),
            Statistic::AverageOfX => Some(x / number),
            Statistic::AverageOfY => Some(y / number),
            Statistic::Covariance { population: true } => Some(products / number),
            Statistic::Covariance { .. } => (count > 1).then(|| products / (number - 1.0)),
            Statistic::Correlation if squares_of_x == 0.0 || squares_of_y == 0.0 => None,
            Statistic::Correlation => Some(products / (squares_of_x * squares_of_y).sqrt()),
            _ if squares_of_x == 0.0 => None,
            Statistic::Determination if squares_of_y == 0.0 => Some(1.0),
            Statistic::Determination => Some(products * products / (squares_of_x * squares_of_y)),
            Statistic::Slope => Some(products / squares_of_x),
            Statistic::Intercept => Some((y - x * products / squares_of_x) / number),
        };
        value.map_or(Datum::Null, Datum::Float)
    }
}
