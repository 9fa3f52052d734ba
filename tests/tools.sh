# Installs what the tests need. Sourced by tests/run.

need_cargo_tools() {
  cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
  cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
  # The newest version that Rust 1.95 builds. It only starts processes, so it needs no optimisation.
  cargo nextest --version >/dev/null 2>&1 ||
    env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false \
      cargo install cargo-nextest --locked --version 0.9.143 --debug
}

# Installs the missing Debian packages that `suite` and `needs_databases` call for, all in one call.
need_test_packages() {
  local missing=() PATH=$PATH:/usr/sbin
  have() { command -v "$1" >/dev/null; }
  # Sets the clocks of real nodes.
  compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' >/dev/null || missing+=(libfaketime)
  # Makes the fsync of a real node fail.
  have strace || missing+=(strace)
  # Opens private payloads as a customer does.
  have age || missing+=(age)
  # Run the linters, the generated clients and the examples in the docs.
  python3 -c 'import ensurepip, venv' 2>/dev/null || missing+=(python3-venv)
  have npm || missing+=(npm)
  # Open the console, and run the commands that it copies.
  have "${CHROMIUM:-chromium}" || have chromium-browser || missing+=(chromium)
  have curl || missing+=(curl)
  # Unpacks the binaries of released versions.
  [ -z "${TESTS_RELEASED:-}" ] || have zstd || missing+=(zstd)
  if [ "$needs_databases" = yes ]; then
    have clickhouse-server || missing+=(clickhouse-server)
    compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing+=(postgresql openssl)
  fi
  if [ "$suite" = all ]; then
    # Counts the instructions of `apply`.
    have valgrind || missing+=(valgrind)
    have nats-server || missing+=(nats-server)
    have mariadbd || missing+=(mariadb-server)
    have pgbouncer || missing+=(pgbouncer)
    # Serves the DNS records of `mongodb+srv`.
    have dnsmasq || missing+=(dnsmasq-base)
  fi
  [ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}"
  # Tests start their own server, so the package's service is not wanted.
  if [[ " ${missing[*]} " == *' clickhouse-server '* ]] && have systemctl; then
    local as=()
    [ "$(id -u)" -eq 0 ] || as=(sudo)
    "${as[@]}" systemctl disable --quiet --now clickhouse-server || true
  fi
}
