/*
 * Keeps a node's disk off the host's, where the node cannot tell the difference.
 *
 * - A power cut ends the node's kernel, and not the host's, so the host's cache is the node's stable storage. A flush
 *   would only wait for whatever else the host is writing, while the node's tokens and watchdogs run out.
 * - A volume is gigabytes of zeros, which are written once and read at each comparison. They stay a hole in the image,
 *   and take none of the host's cache.
 *
 * The kernel has one thread for its disk, and nobody else writes to the image meanwhile.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdbool.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define OPTION "ubda="

static char image[4096];
static int disk = -1;
static off64_t size;

/* The hole that was found last. */
static struct {
	off64_t from, to;
} hole;

__attribute__((constructor)) static void find_image(int argc, char **argv)
{
	for (int i = 1; i < argc; i++)
		if (!strncmp(argv[i], OPTION, strlen(OPTION)))
			strncpy(image, argv[i] + strlen(OPTION), sizeof(image) - 1);
}

/* Not by lseek(3): in 6.12 all threads of the kernel share one errno. */
static off64_t find_data(off64_t from)
{
	long result = SYS_lseek;

	__asm__ volatile("syscall" : "+a"(result) : "D"(disk), "S"(from), "d"(SEEK_DATA) : "rcx", "r11", "memory");
	return result == -ENXIO ? size : result;
}

static bool is_hole(int fd, off64_t from, size_t length)
{
	off64_t to = from + length;

	if (fd != disk)
		return false;
	if (from < hole.from || to > hole.to) {
		hole.from = from;
		hole.to = find_data(from);
	}
	return to <= hole.to;
}

static bool is_zero(const char *bytes, size_t length)
{
	return length && !bytes[0] && !memcmp(bytes, bytes + 1, length - 1);
}

int open64(const char *path, int flags, ...)
{
	struct stat status;
	va_list more;
	int fd;

	va_start(more, flags);
	fd = syscall(SYS_open, path, flags, __OPEN_NEEDS_MODE(flags) ? va_arg(more, mode_t) : 0);
	va_end(more);
	if (fd >= 0 && !strcmp(path, image) && !fstat(fd, &status)) {
		disk = fd;
		size = status.st_size;
		hole.to = 0;
	} else if (fd == disk) {
		disk = -1;
	}
	return fd;
}

ssize_t pread64(int fd, void *bytes, size_t length, off64_t at)
{
	if (!is_hole(fd, at, length))
		return syscall(SYS_pread64, fd, bytes, length, at);
	memset(bytes, 0, length);
	return length;
}

ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t at)
{
	if (fd == disk) {
		if (is_zero(bytes, length) && is_hole(fd, at, length))
			return length;
		hole.to = 0;
	}
	return syscall(SYS_pwrite64, fd, bytes, length, at);
}

int fdatasync(int fd)
{
	return fd == disk ? 0 : syscall(SYS_fdatasync, fd);
}
