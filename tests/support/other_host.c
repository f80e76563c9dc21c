/*
 * A library for LD_PRELOAD: the program sees $HOST_CPUS processors, and a resolver for the name iggy.test.
 * The file $HOST_ANSWER has one or two IP addresses, or "fail", or "hang" to hold lookups until the file
 * changes. Each lookup appends one byte to the file $HOST_LOOKUPS.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

int sched_getaffinity(pid_t pid, size_t bytes, cpu_set_t *set) {
    const char *cpus = getenv("HOST_CPUS");
    if (!cpus)
        return REAL(sched_getaffinity)(pid, bytes, set);

    CPU_ZERO_S(bytes, set);
    for (size_t i = 0; i < strtoul(cpus, NULL, 10); i++)
        CPU_SET_S(i, bytes, set);
    return 0;
}

static FILE *open_named(const char *variable, const char *mode) {
    const char *path = getenv(variable);
    FILE *file = path ? fopen(path, mode) : NULL;
    if (!file)
        abort();
    return file;
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **out) {
    if (!name || strcmp(name, "iggy.test") != 0 || (hints && hints->ai_flags & AI_NUMERICHOST))
        return REAL(getaddrinfo)(name, service, hints, out);

    FILE *lookups = open_named("HOST_LOOKUPS", "ae");
    fputc('.', lookups);
    fclose(lookups);

    char first[64] = "hang", second[64];
    int count = 0;
    for (; strcmp(first, "hang") == 0; usleep(5000)) {
        FILE *answer = open_named("HOST_ANSWER", "re");
        count = fscanf(answer, "%63s %63s", first, second);
        fclose(answer);
    }

    const int error = strcmp(first, "fail") == 0 ? EAI_AGAIN : REAL(getaddrinfo)(first, service, hints, out);
    return error || count < 2 ? error : REAL(getaddrinfo)(second, service, hints, &(*out)->ai_next);
}
