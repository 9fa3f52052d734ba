// A library that is preloaded into a node to inject disk, outbound network and wall clock faults without root
// privileges. It also records each file's length at its last sync, so that a simulated power failure can discard later
// writes. `src/shim.rs` turns the faults on and off through a control file, and reads the recorded lengths.
#define _GNU_SOURCE
// Fortified headers define some of the functions that this library overrides.
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

struct controls {
  int64_t clock_ahead_ns;
  uint32_t syncs_fail;
  uint32_t disk_is_full;
  uint32_t sync_delay_ms;
  uint32_t disk_delay_ms;
  uint32_t state_read_delay_ms;
  uint32_t outbound;
  uint32_t connection_generation;
  uint32_t counts_io;
  uint64_t bytes_read;
  uint64_t bytes_written;
  uint64_t bytes_sent;
};

// The values of `outbound`. They must match `OutboundFault` in `src/shim.rs`.
enum { LOOKUPS_FAIL = 1, LOOKUPS_TIME_OUT, CONNECTIONS_FAIL, CONNECTIONS_TIME_OUT };

static struct controls none;
static volatile struct controls *controls = &none;
static int records = -1;
static const char *data_directory;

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
    void *page = mmap(NULL, sizeof none, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (page != MAP_FAILED)
      controls = page;
    close(file);
  }
  data_directory = getenv("JEPSEN_DATA");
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

static int64_t monotonic_ms(void) {
  struct timespec now;
  REAL(clock_gettime)(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

// Returns whether `fd` is the data directory followed by `part`, or is under that path.
static int is_data(int fd, const char *part) {
  char link[32], path[PATH_MAX] = {0}, root[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 1) < 0 || path[0] != '/' || !realpath(data_directory, root))
    return 0;
  size_t start = strlen(root), end = start + strlen(part);
  return !strncmp(path, root, start) && !strncmp(path + start, part, end - start) && (!path[end] || path[end] == '/');
}

// Delays a call on a file of the data directory. The delay is read again and again, so that lowering it releases the
// calls that are already waiting.
static void delay(int fd, const char *part, volatile uint32_t *delay_ms) {
  if (!*delay_ms || !is_data(fd, part))
    return;
  for (int64_t began = monotonic_ms(); monotonic_ms() - began < *delay_ms;)
    usleep(5000);
}

static int synced(int fd, int (*real)(int)) {
  struct stat before;
  int file = is_file(fd, &before);
  if (file && controls->syncs_fail) {
    errno = EIO;
    return -1;
  }
  delay(fd, "", &controls->sync_delay_ms);
  delay(fd, "", &controls->disk_delay_ms);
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

// Counts the result of a read, and returns it. The files in /proc have no size, and are not counted.
static ssize_t count_read(int fd, ssize_t bytes) {
  struct stat file;
  if (controls->counts_io && bytes > 0 && is_file(fd, &file) && file.st_size > 0)
    __atomic_fetch_add(&controls->bytes_read, bytes, __ATOMIC_RELAXED);
  return bytes;
}

// Counts the result of a write to a file or a socket, and returns it.
static ssize_t count_write(int fd, ssize_t bytes) {
  struct stat file;
  if (!controls->counts_io || bytes <= 0 || fd <= STDERR_FILENO || fstat(fd, &file) != 0)
    return bytes;
  if (S_ISREG(file.st_mode))
    __atomic_fetch_add(&controls->bytes_written, bytes, __ATOMIC_RELAXED);
  else if (S_ISSOCK(file.st_mode))
    __atomic_fetch_add(&controls->bytes_sent, bytes, __ATOMIC_RELAXED);
  return bytes;
}

static void delay_read(int fd) {
  delay(fd, "", &controls->disk_delay_ms);
  delay(fd, "/state", &controls->state_read_delay_ms);
}

ssize_t read(int fd, void *into, size_t bytes) {
  delay_read(fd);
  return count_read(fd, REAL(read)(fd, into, bytes));
}
ssize_t pread(int fd, void *into, size_t bytes, off_t at) {
  delay_read(fd);
  return count_read(fd, REAL(pread)(fd, into, bytes, at));
}
ssize_t pread64(int fd, void *into, size_t bytes, off64_t at) {
  delay_read(fd);
  return count_read(fd, REAL(pread64)(fd, into, bytes, at));
}

// Resolves each name that ends in `.test` to an address in 127.1.0.0/16. That network stands for the hosts outside the
// cluster, so outbound faults do not affect the links between nodes.
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
  const char *suffix = name ? strrchr(name, '.') : NULL;
  if (!suffix || strcmp(suffix, ".test"))
    return REAL(getaddrinfo)(name, service, hints, found);
  uint32_t fault = controls->outbound;
  // By default, the resolver makes two attempts of five seconds each.
  for (int64_t began = monotonic_ms(); controls->outbound == LOOKUPS_TIME_OUT && monotonic_ms() - began < 10000;)
    usleep(20000);
  if (fault == LOOKUPS_FAIL || fault == LOOKUPS_TIME_OUT)
    return EAI_AGAIN;
  uint16_t hash = 0;
  for (; name < suffix; name++)
    hash = hash * 31 + *name;
  char address[INET_ADDRSTRLEN];
  snprintf(address, sizeof address, "127.1.%d.%d", hash >> 8, hash & 0xff);
  return REAL(getaddrinfo)(address, service, hints, found);
}

// The connections to outside hosts, by descriptor. The inode number shows whether a descriptor has been reused.
#define DESCRIPTORS_MAX 65536
static struct {
  ino_t inode;
  uint32_t generation;
} connections[DESCRIPTORS_MAX];

// Redirects a connection to an outside host to 127.0.0.1, where the receivers listen.
int connect(int fd, __CONST_SOCKADDR_ARG to, socklen_t bytes) {
  const struct sockaddr_in *host = to.__sockaddr_in__;
  if (bytes < sizeof *host || host->sin_family != AF_INET || ntohl(host->sin_addr.s_addr) >> 16 != 0x7f01)
    return REAL(connect)(fd, to, bytes);
  if (controls->outbound == CONNECTIONS_FAIL) {
    errno = ENETUNREACH;
    return -1;
  }
  if (controls->outbound == CONNECTIONS_TIME_OUT) {
    // The handshake never completes on a socket that drops all incoming packets.
    struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
    struct sock_fprog filter = {1, &drop};
    if (setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) != 0)
      return -1;
  }
  struct stat file;
  if (fd < DESCRIPTORS_MAX && fstat(fd, &file) == 0) {
    connections[fd].inode = file.st_ino;
    connections[fd].generation = controls->connection_generation;
  }
  struct sockaddr_in local = *host;
  local.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return REAL(connect)(fd, &local, sizeof local);
}

// Returns whether `fd` is a connection to an outside host that has been broken, and sets `errno` if so.
static int is_broken(int fd) {
  struct stat file;
  if (fd < 0 || fd >= DESCRIPTORS_MAX || !connections[fd].inode ||
      connections[fd].generation == controls->connection_generation)
    return 0;
  if (fstat(fd, &file) != 0 || !S_ISSOCK(file.st_mode) || file.st_ino != connections[fd].inode)
    return 0;
  errno = ECONNRESET;
  return 1;
}

ssize_t send(int fd, const void *from, size_t bytes, int flags) {
  return is_broken(fd) ? -1 : count_write(fd, REAL(send)(fd, from, bytes, flags));
}
ssize_t sendmsg(int fd, const struct msghdr *message, int flags) {
  return is_broken(fd) ? -1 : count_write(fd, REAL(sendmsg)(fd, message, flags));
}

// Applies the disk's delay to a write. Then returns whether the write should fail because of a broken connection or a
// full disk, and sets `errno` if so. Writes to stdout and stderr never fail.
static int is_refused(int fd) {
  struct stat file;
  delay(fd, "", &controls->disk_delay_ms);
  if (is_broken(fd))
    return 1;
  if (!controls->disk_is_full || fd <= STDERR_FILENO || fd == records || !is_file(fd, &file))
    return 0;
  errno = ENOSPC;
  return 1;
}

ssize_t write(int fd, const void *from, size_t bytes) {
  return is_refused(fd) ? -1 : count_write(fd, REAL(write)(fd, from, bytes));
}
ssize_t writev(int fd, const struct iovec *from, int count) {
  return is_refused(fd) ? -1 : count_write(fd, REAL(writev)(fd, from, count));
}
ssize_t pwrite(int fd, const void *from, size_t bytes, off_t at) {
  return is_refused(fd) ? -1 : count_write(fd, REAL(pwrite)(fd, from, bytes, at));
}
ssize_t pwrite64(int fd, const void *from, size_t bytes, off64_t at) {
  return is_refused(fd) ? -1 : count_write(fd, REAL(pwrite64)(fd, from, bytes, at));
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
