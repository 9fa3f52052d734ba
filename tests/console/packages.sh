# Installs the npm packages for the console's checks in the build directory, and sets CONSOLE_PACKAGES to their folder.
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
target=$(realpath -m "${CARGO_TARGET_DIR:-$here/../../target}")
export CONSOLE_PACKAGES=$target/console
if ! cmp -s "$here/package-lock.json" "$CONSOLE_PACKAGES/installed.json"; then
  mkdir -p "$CONSOLE_PACKAGES"
  cp "$here/package.json" "$here/package-lock.json" "$CONSOLE_PACKAGES"
  (cd "$CONSOLE_PACKAGES" && npm ci --ignore-scripts --no-audit --no-fund --loglevel error)
  cp "$here/package-lock.json" "$CONSOLE_PACKAGES/installed.json"
fi
