// Prints a line and exits with status 3. Without a C library, its archive is small:
// cc -Os -s -static -nostdlib -o fail fail.c
void _start(void) {
    long number = 1;
    __asm__ volatile("syscall" : "+a"(number) : "D"(1), "S"("archived\n"), "d"(9) : "rcx", "r11", "memory");
    __asm__ volatile("syscall" : : "a"(231), "D"(3));
}
