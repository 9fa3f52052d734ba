# Builds RocksDB once as a static library that every cargo profile links. Cargo's own build compiles 360 small files
# that each parse the same headers, and repeats that for each profile. This script compiles a few large units instead,
# and does not optimise the parts that Pushrail never calls or calls only at startup.
#
# Sourced by build-tools.sh. It applies to Linux only; elsewhere cargo builds RocksDB. To link the library from a plain
# `cargo build`, run `. deploy/build-tools.sh && need_build_tools` in that shell first.

# Source files that reads, writes, flushes and levelled compaction do not use.
rocksdb_cold_sources=(
  '^(options|test_util|tools|trace_replay|utilities)/'
  '^cache/(clock_|.*secondary_)cache'
  '^db/(experimental|external_sst|forward_iterator|import_column|repair|transaction_log|db_info_dumper)'
  '^db/compaction/compaction_(picker_fifo|picker_universal|service_job)'
  '^db/db_impl/(compacted_|db_impl_(experimental|follower|readonly|secondary))'
  '^env/(env_chroot|env_encryption|file_system_tracer|fs_on_demand|fs_remap|mock_env)'
  '^memtable/(hash_|vectorrep|wbwi_)'
  '^table/(adaptive/|cuckoo/|plain/|external_table|sst_file_)'
)
# This file matches a pattern in `rocksdb_cold_sources`, but is optimised because compaction calls it for every key.
rocksdb_hot_utility=utilities/transactions/snapshot_checker.cc

need_rocksdb() {
  [ -z "${ROCKSDB_LIB_DIR:-}" ] && [ "$(uname -s)" = Linux ] || return 0
  local metadata target rocksdb lz4 zstd
  metadata=$(cargo metadata --format-version 1 --locked) || return 1
  target=$(sed 's/.*"target_directory":"\([^"]*\)".*/\1/' <<<"$metadata")
  rocksdb=$(source_of librocksdb-sys) && lz4=$(source_of lz4-sys) && zstd=$(source_of zstd-sys) || return 1

  export ROCKSDB_STATIC=1 ROCKSDB_LIB_DIR=$target/${rocksdb##*/}
  [ ! -f "$ROCKSDB_LIB_DIR/librocksdb.a" ] || return 0
  say 'building RocksDB; this happens once and takes several minutes'
  local units=$ROCKSDB_LIB_DIR/units cold sources
  rm -rf "$units" && mkdir -p "$units" || return 1
  cold=$(IFS='|' && echo "${rocksdb_cold_sources[*]}")
  # Use the build_version.cc of the librocksdb-sys crate in place of the one that RocksDB's own build would generate.
  sources=$(grep -v build_version "$rocksdb/rocksdb_lib_sources.txt" && echo ../build_version.cc)
  { grep -vE "$cold" <<<"$sources" && echo "$rocksdb_hot_utility"; } | write_units "$units/hot-" 16 || return 1
  grep -E "$cold" <<<"$sources" | grep -vxF "$rocksdb_hot_utility" | write_units "$units/cold-" 24 || return 1

  # These are the compiler flags of the librocksdb-sys crate. The -O2 further down matches RocksDB's makefile.
  local compile=(
    c++ -std=c++20 -fPIC -ffunction-sections -fdata-sections -w -include cstdint -DNDEBUG -DLZ4 -DZSTD
    -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX
    -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT
    "-I$rocksdb/rocksdb/include" "-I$rocksdb/rocksdb" "-I$rocksdb" "-I$lz4/liblz4/lib" "-I$zstd/zstd/lib" -c
  )
  # Order: the linker keeps the first copy of each inline function, so the optimised units must come first.
  # The library gets its final name only when it is complete.
  (
    cd "$units" &&
      { printf -- '-O2 %s\n' hot-*.cc && printf -- '-O0 %s\n' cold-*.cc; } | xargs -L 1 -P "$(nproc)" "${compile[@]}" &&
      ld -r -o rocksdb.o hot-*.o cold-*.o &&
      ar crs librocksdb.a rocksdb.o &&
      mv librocksdb.a ..
  ) && rm -r "$units"
}

# write_units PREFIX COUNT: writes C++ files that each include COUNT of the source files named on standard input.
write_units() {
  sed 's/.*/#include "&"/' | split -l "$2" --additional-suffix=.cc - "$1"
}

# source_of CRATE: prints the crate's source directory. Reads the output of `cargo metadata` from the variable
# `metadata`.
source_of() {
  local manifest
  manifest=$(grep -o "\"manifest_path\":\"[^\"]*/$1-[0-9][^\"]*\"" <<<"$metadata" | head -n 1 | cut -d '"' -f 4)
  [ -n "$manifest" ] && dirname "$manifest"
}
