/* How the main program passes on the values of an option "REGEX..." that was given several times. */
#ifndef CLI_IMPORT_REPEATED_OPTION_H
#define CLI_IMPORT_REPEATED_OPTION_H

#define PATTERN_SEPARATOR '\x1f' /* ASCII's unit separator, between two values */
#endif
