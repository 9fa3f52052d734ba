# Finds the test programs that can contain a named test, so that only those are built. Sourced by tests/run.

# select_tests NAME… [OPTION…]: sets the arrays `packages`, `targets` and `programs` to arguments for cargo.
# `programs` selects the binaries that the tests start. Sets `needs_databases=no` if no test starts a database server.
select_tests() {
  local name file crate found files=()
  packages=(--workspace) targets=(--tests) programs=(--bins)
  for name; do
    [[ $name != -* ]] || continue
    # Search for the last segment of the test's path, in the names of functions, modules and files.
    name=${name%::} && name=${name##*::}
    [[ $name =~ ^[a-z0-9_]+$ ]] || return 0
    mapfile -t found < <(
      sources -exec grep -lE "(fn|mod) \w*$name" {} + || true
      sources -path "*$name*"
    )
    # If the word matches no file, it may be the value of an option and could select any test, so build everything.
    [ ${#found[@]} -gt 0 ] || return 0
    files+=("${found[@]}")
  done
  [ ${#files[@]} -gt 0 ] || return 0
  [[ ${files[*]} =~ tests/it/(clickhouse|drafts|neighbors|postgres) ]] || needs_databases=no
  packages=(-p pushrail-features) targets=() programs=()
  for file in "${files[@]}"; do
    crate=${file%%/src/*} && crate=${crate%%/tests/*}
    case $file in
      tests/it/*)
        packages+=(-p pushrail-tests -p pushrail-server -p pushrail-jepsen) targets+=(--test it) programs=(--bins) ;;
      tests/harness/*) packages+=(-p pushrail-tests) targets+=(--lib) ;;
      deploy/*) packages+=(-p pushrail-tests) targets+=(--bin pushrail-demo) ;;
      */src/*) packages+=(-p "pushrail-${crate##*/}") targets+=(--lib) ;;
      */tests/*)
        name=${file#*/tests/} && name=${name%%/*}
        packages+=(-p "pushrail-${crate##*/}") targets+=(--test "${name%.rs}")
        ;;
    esac
  done
  if [ ${#targets[@]} -eq 0 ]; then
    packages=(--workspace) targets=(--tests) programs=(--bins)
  fi
  # Cargo accepts --lib only once.
  if [[ " ${targets[*]} " == *' --lib '* ]]; then
    read -ra targets <<<"--lib ${targets[*]/#--lib/}"
  fi
}

sources() {
  find adapters deploy jepsen node raft storage tests -name '*.rs' "$@"
}
