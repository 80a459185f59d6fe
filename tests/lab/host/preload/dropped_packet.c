/*
 * Lets the network of User Mode Linux live through a moment without free memory.
 *
 * If vector_legacy_rx() in arch/um/drivers/vector_kern.c gets no memory for a packet, it reads the packet into
 * drop_buffer, which nothing ever allocates. The read fails with EFAULT, and the driver gives the link up until it is
 * set down and up again. That read is given a buffer, so only the one packet is lost.
 */
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

ssize_t readv(int fd, const struct iovec *parts, int count)
{
	/* A tap device wants room for its header, and cuts off what does not fit. */
	static char unread[32];
	struct iovec dropped = { unread, sizeof(unread) };

	if (count == 1 && !parts->iov_base && parts->iov_len)
		parts = &dropped;
	return syscall(SYS_readv, fd, parts, count);
}
