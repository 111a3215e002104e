// The instructions that test programs need on each architecture.
#ifdef __x86_64__
#include <x86intrin.h>
#define SPIN_HINT() _mm_pause()
#define TRAP() __asm__ volatile("int3")
#define ENDLESS_LOOP "\x90\xeb\xfd" // nop, and a jump back to it
#else
#define READ_REGISTER(name) ({ unsigned long v_; __asm__ volatile("mrs %0, " name : "=r"(v_)); v_; })
#define __rdtsc() READ_REGISTER("cntvct_el0")
#define __rdtscp(cpu) getcpu(cpu, NULL)
#define SPIN_HINT() __asm__ volatile("yield")
#define TRAP() raise(SIGTRAP) // A signal handler would return to a `brk`.
#define ENDLESS_LOOP "\x1f\x20\x03\xd5\xff\xff\xff\x17"
#endif
