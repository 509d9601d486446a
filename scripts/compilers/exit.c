// For scripts/profiled.sh. The server ends with _exit, which skips the handler that writes the counts.

#include <stdlib.h>

void _exit(int status) {
    exit(status);
}
