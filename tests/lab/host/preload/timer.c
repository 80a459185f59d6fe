/*
 * Lets a node's timers end on whole milliseconds, and never early.
 *
 * Go's runtime sleeps for 20 microseconds at a time, which is less than its waking costs in User Mode Linux. And the
 * kernel sets the host's timer anew for each sleep. With real Kubernetes, that is a fifth of a quiet node's work.
 *
 * The kernel has one timer, and sets it with its interrupts off. After a signal that comes too soon, it sets it again.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <time.h>

#define SECOND 1000000000
#define STEP 1000000

static int (*set_timer)(timer_t timer, int flags, const struct itimerspec *new, struct itimerspec *old);

__attribute__((constructor)) static void find_original(void)
{
	set_timer = dlsym(RTLD_NEXT, "timer_settime");
}

static int64_t count_nanoseconds(struct timespec time)
{
	return time.tv_sec * SECOND + time.tv_nsec;
}

int timer_settime(timer_t timer, int flags, const struct itimerspec *new, struct itimerspec *old)
{
	static int64_t set_for;
	int64_t delay = count_nanoseconds(new->it_value), now, due;
	struct timespec clock;

	if (flags || old || !delay || count_nanoseconds(new->it_interval)) {
		set_for = 0;
		return set_timer(timer, flags, new, old);
	}
	clock_gettime(CLOCK_MONOTONIC, &clock);
	now = count_nanoseconds(clock);
	due = ((now + delay) / STEP + 1) * STEP;
	if (now < set_for && set_for <= due)
		return 0;
	set_for = due;
	return set_timer(timer, TIMER_ABSTIME, &(struct itimerspec){ .it_value = { due / SECOND, due % SECOND } }, NULL);
}
