// A library that is preloaded into a node to inject disk and wall clock faults without root privileges. It also records
// each file's length at its last sync, so that a simulated power failure can discard later writes. `src/shim.rs` turns
// the faults on and off through a control file, and reads the recorded lengths.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

struct controls {
  int64_t clock_ahead_ns;
  uint32_t syncs_fail;
  uint32_t disk_is_full;
};

static struct controls none;
static volatile struct controls *controls = &none;
static int records = -1;

// Resolves the original function that this library overrides.
#define REAL(name)                                             \
  ({                                                           \
    static __typeof__(&name) real;                             \
    if (!real)                                                 \
      real = (__typeof__(&name))dlsym(RTLD_NEXT, #name);       \
    real;                                                      \
  })

__attribute__((constructor)) static void begin(void) {
  const char *path = getenv("JEPSEN_CONTROLS");
  int file = path ? REAL(open)(path, O_RDWR | O_CLOEXEC) : -1;
  if (file >= 0) {
    void *page = mmap(NULL, sizeof none, PROT_READ, MAP_SHARED, file, 0);
    if (page != MAP_FAILED)
      controls = page;
    close(file);
  }
  path = getenv("JEPSEN_SYNCED");
  if (path)
    records = REAL(open)(path, O_WRONLY | O_APPEND | O_CLOEXEC);
}

static void record(const struct stat *file, uint64_t length) {
  uint64_t row[2] = {file->st_ino, length};
  // Abort if the length cannot be recorded, because a simulated power failure would then discard data that was synced.
  if (records >= 0 && REAL(write)(records, row, sizeof row) != (ssize_t)sizeof row)
    abort();
}

static int is_file(int fd, struct stat *file) {
  return fstat(fd, file) == 0 && S_ISREG(file->st_mode);
}

static int synced(int fd, int (*real)(int)) {
  struct stat before;
  int file = is_file(fd, &before);
  if (file && controls->syncs_fail) {
    errno = EIO;
    return -1;
  }
  int result = real(fd);
  // Record the length from before the sync, because data that was written during the sync may not be on disk.
  if (file && result == 0)
    record(&before, before.st_size);
  return result;
}

int fsync(int fd) { return synced(fd, REAL(fsync)); }
int fdatasync(int fd) { return synced(fd, REAL(fdatasync)); }

// Records a synced length of 0 for a new or truncated file. Otherwise, a file that reuses the inode number of a removed
// file would inherit that file's recorded length.
static int opened(int fd, int flags) {
  struct stat file;
  if (fd >= 0 && (flags & (O_CREAT | O_TRUNC)) && is_file(fd, &file) && file.st_size == 0)
    record(&file, 0);
  return fd;
}

#define OPEN(name)                                             \
  int name(const char *path, int flags, ...) {                 \
    va_list rest;                                              \
    va_start(rest, flags);                                     \
    mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(rest, mode_t) : 0; \
    va_end(rest);                                              \
    return opened(REAL(name)(path, flags, mode), flags);       \
  }
OPEN(open)
OPEN(open64)

#define OPENAT(name)                                           \
  int name(int at, const char *path, int flags, ...) {         \
    va_list rest;                                              \
    va_start(rest, flags);                                     \
    mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(rest, mode_t) : 0; \
    va_end(rest);                                              \
    return opened(REAL(name)(at, path, flags, mode), flags);   \
  }
OPENAT(openat)
OPENAT(openat64)

// Returns whether a write to `fd` should fail because a full disk is simulated, and sets `errno` if so. Writes to
// stdout and stderr never fail.
static int is_refused(int fd) {
  struct stat file;
  if (!controls->disk_is_full || fd <= STDERR_FILENO || fd == records || !is_file(fd, &file))
    return 0;
  errno = ENOSPC;
  return 1;
}

ssize_t write(int fd, const void *from, size_t bytes) {
  return is_refused(fd) ? -1 : REAL(write)(fd, from, bytes);
}
ssize_t writev(int fd, const struct iovec *from, int count) {
  return is_refused(fd) ? -1 : REAL(writev)(fd, from, count);
}
ssize_t pwrite(int fd, const void *from, size_t bytes, off_t at) {
  return is_refused(fd) ? -1 : REAL(pwrite)(fd, from, bytes, at);
}
ssize_t pwrite64(int fd, const void *from, size_t bytes, off64_t at) {
  return is_refused(fd) ? -1 : REAL(pwrite64)(fd, from, bytes, at);
}
int fallocate(int fd, int mode, off_t from, off_t bytes) {
  return is_refused(fd) ? -1 : REAL(fallocate)(fd, mode, from, bytes);
}
int fallocate64(int fd, int mode, off64_t from, off64_t bytes) {
  return is_refused(fd) ? -1 : REAL(fallocate64)(fd, mode, from, bytes);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  int result = REAL(clock_gettime)(clock, now);
  int64_t ahead = controls->clock_ahead_ns;
  if (result == 0 && ahead != 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
    const int64_t second = 1000000000;
    int64_t nanos = now->tv_nsec + ahead % second;
    now->tv_sec += ahead / second + (nanos < 0 ? -1 : nanos / second);
    now->tv_nsec = (nanos + second) % second;
  }
  return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  struct timespec wall;
  (void)zone;
  if (clock_gettime(CLOCK_REALTIME, &wall) != 0)
    return -1;
  now->tv_sec = wall.tv_sec;
  now->tv_usec = wall.tv_nsec / 1000;
  return 0;
}

time_t time(time_t *now) {
  struct timespec wall;
  if (clock_gettime(CLOCK_REALTIME, &wall) != 0)
    return -1;
  if (now)
    *now = wall.tv_sec;
  return wall.tv_sec;
}
