// Usage: as-user NAME COMMAND...; makes the calls with which su-exec drops privileges.
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <unistd.h>

int main(int count, char **arguments) {
    struct passwd *user = count > 2 ? getpwnam(arguments[1]) : NULL;
    if (user && !initgroups(user->pw_name, user->pw_gid) && !setgid(user->pw_gid) &&
        !setuid(user->pw_uid)) {
        execvp(arguments[2], arguments + 2);
    }
    perror("as-user");
    return 1;
}
