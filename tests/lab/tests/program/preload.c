/* Does what a node's kernel does, for preload.rs: `preload CHECK ubda=disk`, in an empty directory. */
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SECTOR 512
#define SECTORS 2048

static char expected[SECTORS * SECTOR], found[SECTORS * SECTOR];

static int create(const char *name)
{
	int fd = creat(name, 0600);

	assert(!ftruncate(fd, sizeof(expected)) && !close(fd));
	return open64(name, O_RDWR);
}

static void check_contents(void)
{
	for (int seed = 1; seed <= 50; seed++) {
		int disk = create("disk");

		srand(seed);
		memset(expected, 0, sizeof(expected));
		for (int i = 0; i < 1000; i++) {
			int length = (1 + rand() % 16) * SECTOR, at = rand() % (SECTORS - length / SECTOR + 1) * SECTOR;

			if (rand() % 2) {
				memset(expected + at, 0, length);
				if (rand() % 4 == 0)
					expected[at + (rand() % 2 ? length - 1 : 0)] = 1;
				assert(pwrite64(disk, expected + at, length, at) == length);
			}
			memset(found, 2, length);
			assert(pread64(disk, found, length, at) == length && !memcmp(found, expected + at, length));
		}
		/* As the next boot finds it. */
		assert(!lseek(disk, 0, SEEK_SET) && read(disk, found, sizeof(found)) == sizeof(found));
		assert(!memcmp(found, expected, sizeof(found)) && !close(disk));
	}
}

static void check_holes(void)
{
	int disk = create("disk"), other;

	assert(pwrite64(disk, expected, sizeof(expected), 0) == sizeof(expected));
	assert(lseek(disk, 0, SEEK_DATA) < 0 && errno == ENXIO && !close(disk));
	other = open64("other", O_RDWR | O_CREAT, 0600);
	assert(other == disk && !pread64(other, found, SECTOR, 0));
	assert(pwrite64(other, expected, SECTOR, 0) == SECTOR && lseek(other, 0, SEEK_END) == SECTOR);
}

/* The host refuses to flush a pipe, which shows whether it was asked. */
static void check_flush(void)
{
	assert(!mkfifo("disk", 0600) && !mkfifo("other", 0600));
	assert(!fdatasync(open64("disk", O_RDWR)));
	assert(fdatasync(open64("other", O_RDWR)) < 0 && errno == EINVAL);
}

static void check_packets(void)
{
	struct iovec nowhere = { NULL, 32 }, somewhere = { found, SECTOR };
	int link[2];

	assert(!socketpair(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0, link));
	assert(write(link[0], expected, SECTOR) == SECTOR && write(link[0], "next", 4) == 4);
	assert(readv(link[1], &nowhere, 1) > 0);
	assert(readv(link[1], &somewhere, 1) == 4 && !strcmp(found, "next"));
}

/* Returns the hours until the host's signal, rounded. */
static int set_timer(timer_t timer, int hours, int nanoseconds)
{
	struct itimerspec times = { .it_value = { hours * 3600, nanoseconds } };

	assert(!timer_settime(timer, 0, &times, NULL) && !timer_gettime(timer, &times));
	return (times.it_value.tv_sec + 1800) / 3600;
}

static long read_milliseconds(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void check_timer(void)
{
	sigset_t alarms;
	timer_t timer;

	assert(!sigemptyset(&alarms) && !sigaddset(&alarms, SIGALRM) && !sigprocmask(SIG_BLOCK, &alarms, NULL));
	assert(!timer_create(CLOCK_MONOTONIC, NULL, &timer));
	assert(set_timer(timer, 2, 0) == 2 && set_timer(timer, 1, 0) == 1 && set_timer(timer, 2, 0) == 1);
	assert(set_timer(timer, 0, 0) == 0 && set_timer(timer, 2, 0) == 2);
	for (int i = 0; i < 20; i++) {
		long before = read_milliseconds();

		set_timer(timer, 0, 500);
		assert(sigtimedwait(&alarms, NULL, &(struct timespec){ 60, 0 }) == SIGALRM);
		assert(read_milliseconds() > before);
	}
}

int main(int argc, char **argv)
{
	const struct {
		const char *name;
		void (*run)(void);
	} checks[] = {
		{ "contents", check_contents },
		{ "holes", check_holes },
		{ "flush", check_flush },
		{ "packets", check_packets },
		{ "timer", check_timer },
	};

	for (size_t i = 0; argc > 1 && i < sizeof(checks) / sizeof(*checks); i++)
		if (!strcmp(argv[1], checks[i].name)) {
			checks[i].run();
			return 0;
		}
	return 2;
}
