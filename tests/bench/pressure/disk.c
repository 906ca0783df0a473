// Preloaded into a server, it delays each fsync and fdatasync by as many milliseconds as the file FSYNC_DELAY_FILE has
// bytes. A change of that length also affects the calls that are waiting.

#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static int sync_slowly(long call, int fd) {
  const char *path = getenv("FSYNC_DELAY_FILE");
  double start_ms = now_ms();
  struct stat file;
  while (stat(path, &file) == 0 && now_ms() - start_ms < file.st_size) usleep(1000);
  return syscall(call, fd);
}

int fsync(int fd) { return sync_slowly(SYS_fsync, fd); }

int fdatasync(int fd) { return sync_slowly(SYS_fdatasync, fd); }
