# Compiles the binary of a release, with link-time and profile-guided optimization. node/docs/design/build.md explains
# the steps. Sourced in the repository's root directory, after deploy/build-tools.sh.

# Sets the variable `binary` to the path of the result.
compile_optimized() {
  need_build_tools
  local target host profdata
  target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
  host=$(rustc -vV | sed -n 's/^host: //p')
  binary=$target/$host/optimized/pushrail
  if ! profdata=$(find_profdata); then
    say "warning: building without profile-guided optimization, so the binary will use more CPU time. It needs" \
      "llvm-profdata $(llvm_major). Run 'rustup component add llvm-tools' or install micromamba, and try again."
    build_with
    return
  fi

  # The counters are mapped to a file (%c), because the benchmark kills its nodes. That mode needs counter relocation,
  # and cannot record values.
  local profiles=$target/packaging-profiles no_values=-Cllvm-args=-disable-vp
  say 'building a binary that records a profile'
  build_with -Cprofile-generate -Cllvm-args=-runtime-counter-relocation $no_values
  say 'recording the profile'
  # The benchmark fails if a single publish does, which can happen on a busy machine.
  if ! record_profile && ! record_profile; then
    rm -f "$binary"
    say 'error: the profile could not be recorded. Try again on a quieter machine; the first build is reused.'
    exit 1
  fi
  say 'building with the profile'
  build_with "-Cprofile-use=$profiles/merged.profdata" $no_values
}

# build_with FLAG…: passes the flags to rustc for every crate. --target keeps them away from build scripts and macros.
# Link-time optimization runs at the level of the last crate, which Cargo.toml sets to 1.
build_with() (
  if [ $# -gt 0 ]; then
    read -ra flags <<<"${RUSTFLAGS:-}"
    [ -z "${CARGO_ENCODED_RUSTFLAGS:-}" ] || flags=("$CARGO_ENCODED_RUSTFLAGS")
    flags+=("$@")
    IFS=$'\x1f'
    export CARGO_ENCODED_RUSTFLAGS="${flags[*]}"
  fi
  cargo rustc --locked --profile optimized --target "$host" --package pushrail-server --bin pushrail -- -Copt-level=3
)

# Runs the benchmark, and merges its counters. Without --sparse, code that the benchmark does not run, such as most
# adapters, would be optimized for size.
record_profile() (
  export LLVM_PROFILE_FILE=$profiles/nodes%c%m.profraw
  bench() { "$binary" bench "$@" --nodes 3 --dir "$profiles" >/dev/null; }
  rm -rf "$profiles" && mkdir -p "$profiles" && cd "$profiles" &&
    bench deliver --production --tls --time 30s &&
    bench deliver latency --production --filters --transforms --tenants 200 --time 5s &&
    bench deliver deliver-batches --many-tenants --time 8s &&
    "$profdata" merge --sparse --output merged.profdata nodes*.profraw
)

llvm_major() { rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p'; }

# Prints the path of an llvm-profdata that reads the profiles of this rustc. Installs one if it can.
find_profdata() {
  local major candidate tools
  major=$(llvm_major)
  tools=$target/packaging-llvm-$major
  for candidate in "$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata" "llvm-profdata-$major" llvm-profdata \
    "$tools/bin/llvm-profdata"; do
    [[ $("$candidate" merge --version 2>/dev/null) != *"LLVM version $major."* ]] || { command -v "$candidate" && return; }
  done
  command -v micromamba >/dev/null && rm -rf "$tools" &&
    micromamba create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge "llvm-tools=$major" >&2 &&
    echo "$tools/bin/llvm-profdata"
}
