// Usage: http RESPONSE close|keep. Answers each request on port 80 with RESPONSE. With `close`, it
// then ignores the connection for 300 ms, and closes it.
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void serve(int connection, const char *response, int closes) {
  char request[1000];
  while (read(connection, request, sizeof request) > 0) {
    write(connection, response, strlen(response));
    if (closes) {
      usleep(300000);
      break;
    }
  }
  exit(0);
}

int main(int argc, char **argv) {
  struct sockaddr_in address = {AF_INET, htons(80)};
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 16)) return 2;
  for (;;) {
    int connection = accept(listener, NULL, NULL);
    if (!fork()) serve(connection, argv[1], !strcmp(argv[2], "close"));
    close(connection);
  }
}
