/* The sources of this program. The number of the version is KGW_VERSION, from CMakeLists.txt. */
#ifndef APP_VERSION_H
#define APP_VERSION_H

/* The short hash of the commit, or "unknown" without git. cmake/commit.cmake defines it, for main.c only. */
extern const char version_commit[];
#endif
