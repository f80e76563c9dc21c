/* A release fills each local variable with zeros (cmake/release.cmake), however little of it is used. */
#ifndef BASE_STACK_H
#define BASE_STACK_H

/*
 * Exempts a buffer of kilobytes in a function that runs for each request or write. The function must read
 * only the elements that it has written.
 */
#define NOT_ZEROED __attribute__((uninitialized))
#endif
