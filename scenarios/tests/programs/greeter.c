// `greeter` answers each connection to port 7000 with its host name and its peer's address.
// `greeter HOST` prints the answer of HOST.
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

int main(int argc, char **argv) {
    char text[128] = "";
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct addrinfo hints = {.ai_family = AF_INET, .ai_flags = AI_PASSIVE}, *found;
    if (getaddrinfo(argc > 1 ? argv[1] : NULL, "7000", &hints, &found)) return 2;
    if (argc > 1) {
        if (connect(fd, found->ai_addr, found->ai_addrlen) || read(fd, text, 127) <= 0) return 3;
        printf("%s is %s\n", argv[1], text);
        return 0;
    }
    if (bind(fd, found->ai_addr, found->ai_addrlen) || listen(fd, 8)) return 4;
    gethostname(text, sizeof text);
    for (;;) {
        struct sockaddr_in peer;
        socklen_t size = sizeof peer;
        int client = accept(fd, (struct sockaddr *)&peer, &size);
        dprintf(client, "%s, asked by %s", text, inet_ntoa(peer.sin_addr));
        close(client);
    }
}
