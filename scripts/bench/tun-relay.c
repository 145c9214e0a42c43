// A link with a delay and a rate between two network namespaces, for kernels without netem.
//
//     tun-relay DEVICE PID PID DELAY_MS MBITS QUEUE_MS
//
// It makes a TUN device in the namespace of each process. This is C since Node.js can't make one, and its timers count
// whole milliseconds. The kernel hands over up to 64 KiB of a TCP connection at once, so 1 Gbit/s costs little.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

/** The headers of IPv4 and of TCP with time stamps, which each segment would have on a wire. */
enum { HEADER_BYTES = 52, READ_BYTES_MAX = 65536 + sizeof(struct virtio_net_hdr) };

struct packet {
  struct packet *next;
  double due_ms;
  ssize_t size;
  char bytes[];
};

/** The packets that one device has sent, and when the wire is free for the next. */
struct queue {
  struct packet *first, *last;
  double free_ms;
};

static double delay_ms, bytes_per_ms, queue_ms;

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static int make_device(const char *name, const char *pid) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%s/ns/net", pid);
  if (setns(open(path, O_RDONLY), CLONE_NEWNET) < 0) err(1, "%s", path);
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR};
  strncpy(request.ifr_name, name, IFNAMSIZ - 1);
  int device = open("/dev/net/tun", O_RDWR);
  if (ioctl(device, TUNSETIFF, &request) < 0 || ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) < 0)
    err(1, "/dev/net/tun");
  return device;
}

static void take(int device, struct queue *queue) {
  struct packet *packet = malloc(sizeof *packet + READ_BYTES_MAX);
  if (packet == NULL || (packet->size = read(device, packet->bytes, READ_BYTES_MAX)) < 0) err(1, "read");
  double now = now_ms();
  if (queue->free_ms > now + queue_ms) {
    free(packet);
    return;
  }
  const struct virtio_net_hdr *header = (void *)packet->bytes;
  long bytes = packet->size - sizeof *header;
  if (header->gso_size > 0) bytes += (bytes - HEADER_BYTES - 1) / header->gso_size * HEADER_BYTES;
  queue->free_ms = (queue->free_ms > now ? queue->free_ms : now) + bytes / bytes_per_ms;
  packet->due_ms = queue->free_ms + delay_ms;
  packet->next = NULL;
  *(queue->first == NULL ? &queue->first : &queue->last->next) = packet;
  queue->last = packet;
}

/** Delivers what is due. Returns when the next packet is. */
static double deliver(struct queue *queue, int device) {
  for (struct packet *packet; (packet = queue->first) != NULL; free(packet)) {
    if (packet->due_ms > now_ms()) return packet->due_ms;
    // A device that is not up yet loses the packet, as on a wire.
    if (write(device, packet->bytes, packet->size) < 0) warn("write");
    queue->first = packet->next;
  }
  return now_ms() + 1000;
}

int main(int count, char **words) {
  if (count != 7) errx(2, "usage: tun-relay DEVICE PID PID DELAY_MS MBITS QUEUE_MS");
  delay_ms = atof(words[4]), bytes_per_ms = atof(words[5]) * 125, queue_ms = atof(words[6]);
  struct pollfd ends[2] = {{make_device(words[1], words[2]), POLLIN}, {make_device(words[1], words[3]), POLLIN}};
  struct queue queues[2] = {0};
  // A wire does not wait for a core. Where this is refused, the measured delay of the link shows it.
  if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){1}) < 0) warn("real-time priority");
  puts("ready");
  fflush(stdout);
  for (pid_t parent = getppid(); getppid() == parent;) {
    double forth = deliver(&queues[0], ends[1].fd), back = deliver(&queues[1], ends[0].fd);
    long wait_ns = ((forth < back ? forth : back) - now_ms()) * 1e6;
    if (wait_ns < 0) wait_ns = 0;
    if (ppoll(ends, 2, &(struct timespec){wait_ns / 1000000000, wait_ns % 1000000000}, NULL) < 0) err(1, "ppoll");
    for (int end = 0; end < 2; end++)
      if (ends[end].revents != 0) take(ends[end].fd, &queues[end]);
  }
}
