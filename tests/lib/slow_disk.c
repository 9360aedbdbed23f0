// A slow disk for tests. With this library in LD_PRELOAD, each fsync first sleeps for as many milliseconds as the file
// $FSYNC_DELAY_FILE says at that moment. Without the file there is no delay.
//
//   cc -shared -fPIC -o slow_disk.so tests/lib/slow_disk.c

#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void delay(void) {
    const char *path = getenv("FSYNC_DELAY_FILE");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return;

    char text[16] = {0};
    long milliseconds = read(file, text, sizeof text - 1) > 0 ? atol(text) : 0;
    close(file);

    struct timespec time = {milliseconds / 1000, milliseconds % 1000 * 1000000};
    nanosleep(&time, NULL);
}

int fsync(int file) {
    delay();
    return syscall(SYS_fsync, file);
}

int fdatasync(int file) {
    delay();
    return syscall(SYS_fdatasync, file);
}
