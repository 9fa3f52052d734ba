# Installs what the tests need. Sourced by tests/run.

need_cargo_tools() {
  cargo fmt --version >/dev/null 2>&1 || rustup component add rustfmt
  cargo clippy --version >/dev/null 2>&1 || rustup component add clippy
  # Install the newest nextest that Rust 1.95 can build. A debug build is enough, because nextest only starts processes.
  cargo nextest --version >/dev/null 2>&1 ||
    env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false \
      cargo install cargo-nextest --locked --version 0.9.143 --debug
}

# Installs the missing Debian packages in one call. The variables `suite` and `needs_databases` select the packages.
need_test_packages() {
  local missing=() PATH=$PATH:/usr/sbin
  have() { command -v "$1" >/dev/null; }
  # libfaketime changes the clocks of running nodes.
  compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1' >/dev/null || missing+=(libfaketime)
  # strace makes the fsync calls of a running node fail.
  have strace || missing+=(strace)
  # age decrypts private payloads, as a customer would.
  have age || missing+=(age)
  # Python and npm run the linters, the generated clients and the examples in the docs.
  python3 -c 'import ensurepip, venv' 2>/dev/null || missing+=(python3-venv)
  have npm || missing+=(npm)
  # Go checks the Go SDK, which supports version 1.19 because Debian 12 has that version.
  [ "$suite" = named ] || have go || missing+=(golang-go)
  # Chromium opens the console, and curl runs the commands that the console copies to the clipboard.
  have "${CHROMIUM:-chromium}" || have chromium-browser || missing+=(chromium)
  have curl || missing+=(curl)
  # zstd unpacks the binaries of released versions.
  [ -z "${TESTS_RELEASED:-}" ] || have zstd || missing+=(zstd)
  if [ "$needs_databases" = yes ]; then
    have clickhouse-server || missing+=(clickhouse-server)
    compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing+=(postgresql openssl)
  fi
  if [ "$suite" = all ]; then
    # valgrind counts the instructions that the state machine's `apply` executes.
    have valgrind || missing+=(valgrind)
    have nats-server || missing+=(nats-server)
    have mariadbd || missing+=(mariadb-server)
    have pgbouncer || missing+=(pgbouncer)
    # dnsmasq serves the DNS records for `mongodb+srv` URLs.
    have dnsmasq || missing+=(dnsmasq-base)
  fi
  [ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}"
  # Disable the service that the ClickHouse package installs, because the tests start their own server.
  if [[ " ${missing[*]} " == *' clickhouse-server '* ]] && have systemctl; then
    local as=()
    [ "$(id -u)" -eq 0 ] || as=(sudo)
    "${as[@]}" systemctl disable --quiet --now clickhouse-server || true
  fi
}
