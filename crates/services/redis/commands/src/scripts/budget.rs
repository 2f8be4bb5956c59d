//! Budget: what a script may still do. Its interpreter asks now and then.

use crate::decider::Clocks;
use crate::limits::{
    COPIED_PER_BYTE, COPIED_TABLE_BYTES, COPIED_VALUE_FUEL, SCRIPT_INSTRUCTIONS, SCRIPT_STEP,
    SCRIPT_TIME,
};
use clocks::Monotonic;
use mlua::{Error, HookTriggers, Lua, Table, Value, Variadic, VmState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use structures::frame;

/// The time, as the host has it. Simulations have one that stands still.
pub type Clock = fn() -> Monotonic;

/// What the scripts of a program may still do together: all other writes wait for the program.
#[derive(Clone)]
pub(crate) struct Allowance {
    instructions: Arc<AtomicU64>,
    timer: Option<Timer>,
}

impl Allowance {
    /// The time runs from now on.
    pub(crate) fn new(clocks: Option<Clocks>) -> Allowance {
        let timer = clocks.map(|clocks| Timer {
            clocks,
            begun: (clocks.processor)(),
            next_look: (clocks.monotonic)().after(SCRIPT_TIME),
        });
        Allowance { instructions: Arc::new(AtomicU64::new(SCRIPT_INSTRUCTIONS)), timer }
    }

    pub(crate) fn is_used_up(&mut self) -> bool {
        self.instructions.load(Ordering::Relaxed) == 0
            || self.timer.as_mut().is_some_and(Timer::has_expired)
    }
}

/// Limits CPU time. Reading that takes a system call, but it never passes faster than wall time.
/// So the cheap monotonic clock says when to read it.
#[derive(Clone)]
struct Timer {
    clocks: Clocks,
    /// In CPU time.
    begun: Monotonic,
    next_look: Monotonic,
}

impl Timer {
    fn has_expired(&mut self) -> bool {
        let now = (self.clocks.monotonic)();
        if now < self.next_look {
            return false;
        }
        let taken = (self.clocks.processor)().since(self.begun);
        let left = SCRIPT_TIME.max(frame::traversal_time()).saturating_sub(taken);
        self.next_look = now.after(left);
        left.is_zero()
    }
}

pub(crate) struct Budget {
    allowance: Allowance,
    /// No other script of the program has run before.
    is_first: bool,
    /// For `math.random`.
    chance: u64,
    pub(crate) ended: Option<Ended>,
}

const ENDED: &str = "the script was ended";

/// Why a script was ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    OutOfBudget,
    /// As above, but other scripts of the program have taken a part.
    TooMuchTogether,
    /// It reads or changes more than a program may.
    TooLarge,
}

impl Budget {
    pub(crate) fn new((allowance, is_first): (Allowance, bool), chance: u64) -> Budget {
        Budget { allowance, is_first, chance, ended: None }
    }

    /// Has the interpreter spend from the budget as it runs.
    pub(crate) fn install(lua: &Lua) -> mlua::Result<()> {
        let triggers = HookTriggers::new().every_nth_instruction(SCRIPT_STEP);
        lua.set_hook(triggers, |lua, _| {
            Budget::spend(lua, u64::from(SCRIPT_STEP))?;
            Ok(VmState::Continue)
        })
    }

    /// Spends as many instructions as a part of a library takes.
    pub(crate) fn spend(lua: &Lua, instructions: u64) -> mlua::Result<()> {
        if let Some(mut budget) = lua.app_data_mut::<Budget>() {
            let left = budget.allowance.instructions.load(Ordering::Relaxed);
            let left = left.saturating_sub(instructions);
            budget.allowance.instructions.store(left, Ordering::Relaxed);
            if budget.allowance.is_used_up() {
                let why = match budget.is_first {
                    true => Ended::OutOfBudget,
                    false => Ended::TooMuchTogether,
                };
                budget.ended.get_or_insert(why);
            }
        }
        Budget::check(lua)
    }

    /// Ends the script with this error, which it cannot catch.
    pub(crate) fn end<T>(lua: &Lua, why: Ended) -> mlua::Result<T> {
        if let Some(mut budget) = lua.app_data_mut::<Budget>() {
            budget.ended.get_or_insert(why);
        }
        Err(Error::runtime(ENDED))
    }

    /// An error if the script has to end. No script can go on after it.
    pub(crate) fn check(lua: &Lua) -> mlua::Result<()> {
        if frame::charge(0).is_err() {
            return Budget::end(lua, Ended::TooLarge);
        }
        match lua.app_data_ref::<Budget>() {
            Some(budget) if budget.ended.is_some() => Err(Error::runtime(ENDED)),
            _ => Ok(()),
        }
    }

    /// Must come before a value with so many bytes is copied out of the interpreter, where its
    /// limit of memory ends. A table can name one string or table any number of times.
    pub(crate) fn copy(bytes: usize) -> mlua::Result<()> {
        let fuel = COPIED_VALUE_FUEL + bytes / COPIED_PER_BYTE;
        frame::charge(fuel).map_err(|_| Error::runtime(ENDED))
    }

    /// As [`Budget::copy`], without what a table holds.
    pub(crate) fn copy_value(value: &Value) -> mlua::Result<()> {
        Budget::copy(match value {
            Value::String(text) => text.as_bytes().len(),
            Value::Table(_) => COPIED_TABLE_BYTES,
            _ => 0,
        })
    }

    /// Adds `random` and `randomseed` to the library of mathematics.
    pub(crate) fn add_chance(lua: &Lua, math: &Table) -> mlua::Result<()> {
        let random = lua.create_function(|lua, bounds: Variadic<f64>| {
            let drawn = lua.app_data_mut::<Budget>().map_or(0.0, |mut budget| budget.draw());
            let (least, greatest) = match bounds[..] {
                [] => return Ok(drawn),
                [greatest] => (1.0, greatest.floor()),
                [least, greatest, ..] => (least.floor(), greatest.floor()),
            };
            if least > greatest {
                return super::interpreter::fail(
                    lua,
                    format!("bad argument #{} to 'random' (interval is empty)", bounds.len()),
                );
            }
            Ok((drawn * (greatest - least + 1.0)).floor() + least)
        })?;
        math.set("random", random)?;
        let seed = lua.create_function(|lua, seed: f64| {
            if let Some(mut budget) = lua.app_data_mut::<Budget>() {
                budget.chance = seed.to_bits();
            }
            Ok(())
        })?;
        math.set("randomseed", seed)
    }

    /// A number from 0 up to 1.
    fn draw(&mut self) -> f64 {
        self.chance = self.chance.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.chance ^ self.chance >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) >> 11) as f64 / (1_u64 << 53) as f64
    }
}
