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
  # aiosmtpd is the SMTP server that receives the emails to tenants' contacts.
  /usr/bin/python3 -c 'import aiosmtpd' 2>/dev/null || missing+=(python3-aiosmtpd)
  # Python and npm run the linters, the generated clients and the examples in the docs.
  python3 -c 'import ensurepip, venv' 2>/dev/null || missing+=(python3-venv)
  have npm || missing+=(npm)
  # Go checks the Go SDK, which supports version 1.19 because Debian 12 has that version.
  have go || missing+=(golang-go)
  # nginx and Apache with PHP receive webhooks, as do Go and Node.js.
  have nginx || missing+=(nginx)
  compgen -G '/usr/lib/apache2/modules/libphp*.so' >/dev/null || missing+=(apache2-bin libapache2-mod-php)
  # Chromium opens the console, and curl runs the commands that the console copies to the clipboard.
  have "${CHROMIUM:-chromium}" || have chromium-browser || missing+=(chromium)
  have curl || missing+=(curl)
  # The tests send signals with the program `kill`, and generate keys with openssl.
  type -P kill >/dev/null || missing+=(procps)
  have openssl || missing+=(openssl)
  # zstd unpacks the binaries of released versions.
  [ -z "${TESTS_RELEASED:-}" ] || have zstd || missing+=(zstd)
  if [ "$needs_databases" = yes ]; then
    # The test of careless tenants sets up its own network with `ip`.
    have ip || missing+=(iproute2)
    have clickhouse-server || missing+=(clickhouse-server)
    compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing+=(postgresql)
    have pgbouncer || missing+=(pgbouncer)
  fi
  if [ "$suite" = all ]; then
    # valgrind counts the instructions that the state machine's `apply` executes.
    have valgrind || missing+=(valgrind)
    have nats-server || missing+=(nats-server)
    have mariadbd || missing+=(mariadb-server)
    # dnsmasq serves the DNS records for `mongodb+srv` URLs.
    have dnsmasq || missing+=(dnsmasq-base)
  fi
  [ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}"
  # Disable the services that the packages install, because the tests start their own servers.
  local service as=()
  [ "$(id -u)" -eq 0 ] || as=(sudo)
  for service in clickhouse-server nginx; do
    if [[ " ${missing[*]} " == *" $service "* ]] && have systemctl; then
      "${as[@]}" systemctl disable --quiet --now "$service" || true
    fi
  done
}

# Puts Node.js 20 or later on PATH, because the TypeScript SDK needs it and Debian 12 has version 18. It is installed in
# the build directory: from conda-forge if micromamba is available, and otherwise with the system's npm.
need_nodejs() {
  node -e 'process.exit(parseInt(process.versions.node) < 20 ? 1 : 0)' && return
  local version=20.20.2 folder
  folder=$(realpath -m "${CARGO_TARGET_DIR:-target}/nodejs-$version")
  if [ ! -e "$folder/installed" ]; then
    say "installing Node.js $version in $folder"
    rm -rf "$folder"
    if command -v micromamba >/dev/null; then
      micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "nodejs=$version"
    else
      # Debian's npm works only with Debian's Node.js, so install npm too.
      npm install --global --prefix "$folder" --ignore-scripts --no-audit --no-fund --loglevel error \
        "node-linux-$(node -p process.arch)@$version" npm@10.9.4
    fi
    touch "$folder/installed"
  fi
  PATH=$folder/bin:$PATH
}
