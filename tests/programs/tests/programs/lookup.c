// Usage: lookup OWN_NAME. Every node but n1 looks up n1 at 5 s, 15 s and so on, then an unknown name.
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void look_up(const char *name) {
  struct addrinfo *found;
  double start = now();
  int error = getaddrinfo(name, NULL, NULL, &found);
  if (error == EAI_AGAIN) dprintf(1, "temporary failure\n");
  else if (error == EAI_NONAME) dprintf(1, "unknown\n");
  else if (error) dprintf(1, "%s\n", gai_strerror(error));
  else {
    char *address = inet_ntoa(((struct sockaddr_in *)found->ai_addr)->sin_addr);
    dprintf(1, "%s%s\n", address, now() - start > 0.9 ? " slowly" : "");
  }
}

int main(int argc, char **argv) {
  double start = now();
  for (int round = 0; round < 8 && strcmp(argv[1], "n1"); round++) {
    usleep((start + 5 + 10 * round - now()) * 1e6);
    look_up(round < 7 ? "n1" : "nobody");
  }
  for (;;) pause();
}
