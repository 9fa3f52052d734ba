//! An empty package that depends on everything and has no tests. `tests/run NAME` always selects it too. Cargo enables
//! a dependency's features according to which packages are selected, so without this package, testing a single crate
//! would recompile many dependencies.

fn main() {}
