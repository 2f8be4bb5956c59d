//! Half-precision floats (IEEE 754 binary16): a sign, 5 bits of exponent and 10 of fraction.

const SIGN: u16 = 0x8000;
const INFINITY: u16 = 0x7c00;
/// The fraction of a single-precision float has so many more bits.
const SHIFT: u32 = 13;
/// The difference between the biases of the two exponents, in its place.
const REBIAS: u32 = (127 - 15) << 23;
const LEAST_NORMAL: u16 = 0x0400;
/// The distance between subnormal numbers.
const STEP: f32 = 1.0 / (1 << 24) as f32;

pub(super) fn to_float(bits: u16) -> f32 {
    let magnitude = match bits & !SIGN {
        small @ ..LEAST_NORMAL => f32::from(small) * STEP,
        normal @ LEAST_NORMAL..INFINITY => f32::from_bits((u32::from(normal) << SHIFT) + REBIAS),
        INFINITY => f32::INFINITY,
        _ => f32::NAN,
    };
    f32::from_bits(magnitude.to_bits() | (u32::from(bits & SIGN) << 16))
}

/// Rounds to the nearest number, ties to even. NaN becomes infinity.
pub(super) fn from_float(number: f32) -> u16 {
    let sign = if number.is_sign_negative() { SIGN } else { 0 };
    if number.abs() < to_float(LEAST_NORMAL) {
        return sign | (number.abs() / STEP).round_ties_even() as u16;
    }
    let bits = number.abs().to_bits() - REBIAS;
    let rounded = (bits + (1 << (SHIFT - 1)) - 1 + ((bits >> SHIFT) & 1)) >> SHIFT;
    sign | rounded.min(INFINITY.into()) as u16
}
