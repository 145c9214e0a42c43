// The other programs of a desktop: processes that hold files and sockets open, and do nothing.
//
//     idle-processes COUNT DESCRIPTORS
//
// It makes their files in the current folder, and prints "ready" once all of them wait. SIGTERM to
// its process group ends them.
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

// One process in THREADED_ONE_IN has THREADS more threads, as a browser's and an editor's have.
enum { THREADED_ONE_IN = 5, THREADS = 10 };

static void *idle(void *unused) {
  for (;;) pause();
  return unused;
}

// Half of the descriptors are sockets, a third are files for reading, and the rest are logs.
static int open_descriptor(int at) {
  if (at % 2 == 1) return socket(AF_UNIX, SOCK_STREAM, 0);
  char name[32];
  snprintf(name, sizeof name, "file-%d", at);
  return open(name, O_CREAT | (at % 6 == 0 ? O_WRONLY | O_APPEND : O_RDONLY), 0600);
}

static void be_idle_process(int index, int descriptors, int ready) {
  signal(SIGTERM, SIG_DFL);
  for (int at = 0; at < descriptors; at++)
    if (open_descriptor(at) < 0) err(1, "open");
  for (int at = 0; index % THREADED_ONE_IN == 0 && at < THREADS; at++) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, idle, NULL) != 0) errx(1, "no further thread can start");
  }
  if (write(ready, "", 1) != 1) err(1, "write");
  close(ready);
  idle(NULL);
}

int main(int argc, char **argv) {
  if (argc != 3) errx(2, "give COUNT and DESCRIPTORS");
  int count = atoi(argv[1]), ready[2];
  if (pipe(ready) != 0) err(1, "pipe");
  // This process outlives the others, so that none is left as a zombie.
  signal(SIGTERM, SIG_IGN);
  for (int index = 0; index < count; index++) {
    pid_t pid = fork();
    if (pid < 0) err(1, "fork");
    if (pid == 0) {
      close(ready[0]);
      be_idle_process(index, atoi(argv[2]), ready[1]);
    }
  }
  close(ready[1]);

  int waiting = 0;
  for (char byte; read(ready[0], &byte, 1) == 1;) waiting++;
  if (waiting == count) puts("ready");
  else kill(0, SIGTERM);
  fflush(stdout);
  while (wait(NULL) > 0) continue;
  return waiting == count ? 0 : 1;
}
