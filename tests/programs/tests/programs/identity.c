// Prints what a node learns about its machine.
#define _GNU_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>
#include "arch.h"

#ifdef __aarch64__
// Prints the counter's frequency and step, the hidden features, and a signed pointer.
static void print_processor(void) {
  unsigned long first = __rdtsc(), step = __rdtsc() - first, pointer;
  unsigned long hidden = (getauxval(AT_HWCAP) & (HWCAP_CPUID | HWCAP_SVE)) | getauxval(AT_HWCAP2);
  __asm__ volatile("mov x17, 16; pacia1716; mov %0, x17" : "=r"(pointer) : : "x17");
  printf("%lu %lu %lu %lu", READ_REGISTER("cntfrq_el0"), step, hidden, pointer);
}
#else
static siginfo_t fault = {.si_signo = SIGSEGV, .si_code = SI_KERNEL};

// Raises the signal of CPUID faulting just before `cpuid`, so that hosts without that feature test
// the emulation too. The syscall's result, 0, selects the leaf.
static void print_processor(void) {
  unsigned leaves, name[4] = {0};
  __asm__ volatile("syscall; cpuid"
                   : "=a"(leaves), "=b"(name[0]), "=d"(name[1]), "=c"(name[2])
                   : "a"(SYS_rt_sigqueueinfo), "D"(getpid()), "S"(SIGSEGV), "d"(&fault)
                   : "r11", "memory");
  printf("%s %u", (char *)name, leaves);
}
#endif

int main(void) {
  struct utsname system;
  uname(&system);
  print_processor();
  printf(" %s %lu %s", system.release, getauxval(51), getenv("TZ"));
  clearenv();
  tzset();
  printf(" %s", tzname[0]);
  creat("b", 0644), creat("a", 0644), creat("c", 0644), rename("a", "z");
  DIR *directory = opendir(".");
  for (struct dirent *entry; (entry = readdir(directory));) printf(" %s", entry->d_name);
  puts("");
  return 1;
}
