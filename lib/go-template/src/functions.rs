//! The functions that the user of this crate adds to the template language.

use crate::budget::Budget;
use crate::error::ExecError;
use crate::value::Value;

/// The functions that a template may call besides Go's own.
///
/// This crate implements `append`, `date`, `dict`, `join`, `list`, `match`, `reReplaceAll`, `stringSlice`, `toJson` and
/// `tz` itself. To offer one of them, an implementation only has to return true from `knows`.
pub trait Functions {
    /// Whether there is a function of this name.
    fn knows(&self, name: &str) -> bool;

    /// Calls a function.
    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, ExecError>;

    /// Calls a function during a run, and charges its work to `budget`. The run itself charges the memory of the result
    /// afterwards. The default implementation suits functions that read their text arguments once, and write at most
    /// three bytes for each byte that they read. For other functions, an implementation has to override this method and
    /// charge their cost.
    fn call_within(&self, name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
        count_texts(arguments, budget)?;
        self.call(name, arguments)
    }
}

/// Charges the default cost of [`Functions::call_within`].
pub fn count_texts(arguments: &[Value], budget: &mut Budget) -> Result<(), ExecError> {
    let bytes: usize = arguments.iter().filter_map(Value::as_text).map(str::len).sum();
    budget.work(bytes)?;
    budget.room_for(3 * bytes)
}
