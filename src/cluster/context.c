#include "cluster/context.h"

#include <stdarg.h>
#include <stdio.h>

void context_report(const struct cluster_context *x, enum cluster_problem problem, const char *format, ...) {
    char text[320];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);

    x->events->problem(x->events, problem, text);
}
