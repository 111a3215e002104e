// Replacements for the functions of the vDSO, like those in `x86_64/vdso.s`.
.pushsection .rodata.squall_vdso, "a"
.balign 16
.globl squall_vdso_code
.hidden squall_vdso_code
squall_vdso_code:
.Lstart:

// Puts the address of the clock page into x9, and jumps to the label 3 if the budget is exhausted.
.macro squall_spend_read
    adr x9, .Lstart - 4096
    ldr x10, [x9, {budget}]
    subs x10, x10, 1
    str x10, [x9, {budget}]
    b.mi 3f
.endm

// clock_gettime
    cmp w0, 11
    b.hi 3f
    squall_spend_read
    ldp x11, x12, [x9, {wall}]
    mov w10, {wall_clocks}
    lsr w10, w10, w0
    tbnz w10, 0, 2f
    ldp x11, x12, [x9, {monotonic}]
    mov w10, {monotonic_clocks}
    lsr w10, w10, w0
    tbz w10, 0, 3f
2:  ldr x10, [x9, {read_time}]
    ldr x13, [x9, {read_cost}]
    add x10, x10, x13
    str x10, [x9, {read_time}]
    add x12, x12, x10
    ldr w10, 4f
    cmp x12, x10
    csel x12, x10, x12, hi
    stp x11, x12, [x1]
    mov x0, 0
    ret
3:  mov x8, {clock_gettime}
    svc 0
    ret
4:  .word 999999999

// gettimeofday
.org .Lstart + {slot}
    cbz x0, 3f
    squall_spend_read
    ldr x11, [x9, {wall}]
    ldr x12, [x9, {microseconds}]
    stp x11, x12, [x0]
    mov x0, 0
    cbz x1, 2f
    str xzr, [x1]
2:  ret
3:  mov x8, {gettimeofday}
    svc 0
    ret

// Arm's vDSO has neither time nor getcpu, which would use the operands {time} and {cpu}.

// getrandom: callers fall back to the syscall.
.org .Lstart + 4 * {slot}
    mov x0, -{enosys}
    ret

// A syscall that the tracer injects. The second one is trapped, and reports the result.
.org .Lstart + 5 * {slot}
    svc 0
    mov x8, {sched_yield}
    svc 0

.org .Lstart + 6 * {slot}
.popsection
