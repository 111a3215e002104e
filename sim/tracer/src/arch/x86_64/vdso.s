// Replacements for the functions of the vDSO. They are copied to the page after the clock page, so
// `.Lclock` is the address of the clock page. Each clock read decrements a budget. When the budget
// is exhausted, the functions make a real syscall, so that the tracer can advance the time.
.pushsection .rodata.squall_vdso, "a"
.balign 16
.globl squall_vdso_code
.hidden squall_vdso_code
squall_vdso_code:
.Lstart:
.set .Lclock, .Lstart - 4096

// clock_gettime
    cmp edi, 11
    ja 3f
    dec qword ptr [rip + .Lclock + {budget}]
    js 3f
    lea rax, [rip + .Lclock + {wall}]
    mov ecx, {wall_clocks}
    bt ecx, edi
    jc 2f
    lea rax, [rip + .Lclock + {monotonic}]
    mov ecx, {monotonic_clocks}
    bt ecx, edi
    jnc 3f
2:  mov rcx, [rip + .Lclock + {read_time}]
    add rcx, [rip + .Lclock + {read_cost}]
    mov [rip + .Lclock + {read_time}], rcx
    add rcx, [rax + 8]
    mov edx, 999999999
    cmp rcx, rdx
    cmova rcx, rdx
    mov rdx, [rax]
    mov [rsi], rdx
    mov [rsi + 8], rcx
    xor eax, eax
    ret
3:  mov eax, {clock_gettime}
    syscall
    ret

// gettimeofday
.org .Lstart + {slot}
    test rdi, rdi
    jz 3f
    dec qword ptr [rip + .Lclock + {budget}]
    js 3f
    mov rdx, [rip + .Lclock + {wall}]
    mov rcx, [rip + .Lclock + {microseconds}]
    mov [rdi], rdx
    mov [rdi + 8], rcx
    xor eax, eax
    test rsi, rsi
    jz 2f
    mov [rsi], rax
2:  ret
3:  mov eax, {gettimeofday}
    syscall
    ret

// time
.org .Lstart + 2 * {slot}
    dec qword ptr [rip + .Lclock + {budget}]
    js 3f
    mov rax, [rip + .Lclock + {wall}]
    test rdi, rdi
    jz 2f
    mov [rdi], rax
2:  ret
3:  mov eax, {time}
    syscall
    ret

// getcpu: the running thread's CPU, and NUMA node 0.
.org .Lstart + 3 * {slot}
    xor eax, eax
    test rdi, rdi
    jz 2f
    mov ecx, [rip + .Lclock + {cpu}]
    mov [rdi], ecx
2:  test rsi, rsi
    jz 3f
    mov [rsi], eax
3:  ret

// getrandom: callers fall back to the syscall.
.org .Lstart + 4 * {slot}
    mov rax, -{enosys}
    ret

// A syscall that the tracer injects. The second one is trapped, and reports the result.
.org .Lstart + 5 * {slot}
    syscall
    mov rdi, rax
    mov eax, {sched_yield}
    syscall

.org .Lstart + 6 * {slot}
.popsection
