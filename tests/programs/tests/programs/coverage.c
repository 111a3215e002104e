// Looks for the Antithesis platform's library as coverage instrumentation does, and has no SDK.
#include <dlfcn.h>
#include <unistd.h>

int main(void) {
    void *library = dlopen("/usr/lib/libvoidstar.so", RTLD_NOW);
    if (library) dlsym(library, "__sanitizer_cov_trace_pc_guard_init");
    for (;;) pause();
}
