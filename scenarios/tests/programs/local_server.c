// `local_server serve PLACE` answers each connection with an HTTP response that names its peer.
// `local_server ask PLACE` prints that name. PLACE is a port on 127.0.0.1, or a socket's path.
// `local_server publish PORT` serves on all interfaces.
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

int main(int argc, char **argv) {
    if (argc != 3) return 2;
    char text[512] = "";
    struct sockaddr_in inet = {AF_INET, htons(atoi(argv[2])), {htonl(INADDR_LOOPBACK)}};
    struct sockaddr_un path = {AF_UNIX};
    strcpy(path.sun_path, argv[2]);
    struct sockaddr *place = inet.sin_port ? (void *)&inet : (void *)&path;
    int fd = socket(place->sa_family, SOCK_STREAM, 0);
    socklen_t size = inet.sin_port ? sizeof inet : sizeof path;
    if (!strcmp(argv[1], "ask")) {
        if (connect(fd, place, size) || write(fd, "?", 1) < 0 || read(fd, text, 511) <= 0) return 3;
        return puts(strrchr(text, '\n') + 1) < 0;
    }
    if (!strcmp(argv[1], "publish")) inet.sin_addr.s_addr = INADDR_ANY;
    if (bind(fd, place, size) || listen(fd, 8)) return 4;
    for (;;) {
        struct sockaddr_in peer = {0};
        int client = accept(fd, (void *)&peer, &(socklen_t){sizeof peer});
        const char *name = inet.sin_port ? inet_ntoa(peer.sin_addr) : "unix";
        if (read(client, text, 511) > 0) dprintf(client, "HTTP/1.0 200 OK\r\n\r\n%s", name);
        close(client);
    }
}
