//! Cargo chooses the features of dependencies by the selected packages, so testing one crate would compile many
//! dependencies again. `tests/run NAME` also selects this package, which depends on everything and has no tests.

fn main() {}
