// The static C++ library of Debian 12 calls this function, which glibc has only from 2.36 on.

#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

__attribute__((visibility("hidden"))) uint32_t arc4random(void) {
    uint32_t number;
    // RocksDB makes the unique ids of its files from these numbers.
    if (getentropy(&number, sizeof number) != 0) abort();
    return number;
}
