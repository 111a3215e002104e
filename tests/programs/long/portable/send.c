// The C program of it.toml.
#include <arpa/inet.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

static void *send_all(void *peer) {
  struct sockaddr_in to = {AF_INET, htons(9), {inet_addr(peer)}};
  int fd = socket(AF_INET, SOCK_DGRAM, 0);
  for (int size = 1; size < 20; size++) {
    usleep(arc4random_uniform(50000));
    sendto(fd, (char[20]){0}, size, 0, (void *)&to, sizeof to);
  }
  exit(3);
}

int main(int count, char **arguments) {
  for (int i = 0; i < 3; i++) pthread_create(&(pthread_t){0}, NULL, send_all, arguments[1]);
  pause();
}
