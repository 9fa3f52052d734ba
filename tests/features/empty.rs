//! Cargo enables a dependency's features according to which packages are selected, so testing a single crate would
//! recompile many dependencies. To prevent that, `tests/run NAME` also selects this package, which depends on
//! everything and has no tests.

fn main() {}
