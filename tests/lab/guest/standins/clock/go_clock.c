/*
 * Lets a Go program read the clock without a system call, as it does on a real machine.
 *
 * The vDSO of User Mode Linux makes a system call for each reading, and Go's runtime reads the clock all the
 * time. Preloaded, this library takes the vDSO's place in the auxiliary vector, where Go's runtime looks
 * for it. It asks the kernel at most once in STALE_TICKS, and in between lets the clock run slower than any processor's
 * time stamp counter. So a reading is never ahead of the kernel's, and at most a millisecond behind.
 *
 * It uses no C library, since the programs of Kubernetes have none.
 */
#include <elf.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>

#define STALE_TICKS 1000000
#define TICKS_PER_NANOSECOND 8
#define BILLION 1000000000
#define NAME "__vdso_clock_gettime"

/* By the clock's number: CLOCK_REALTIME and CLOCK_MONOTONIC. */
static struct {
	int64_t offset;
	uint64_t asked_at;
} clocks[2];

static long ask_kernel(long clock, struct timespec *time)
{
	long result = SYS_clock_gettime;

	__asm__ volatile("syscall" : "+a"(result) : "D"(clock), "S"(time) : "rcx", "r11", "memory");
	return result;
}

static void refresh(int clock, uint64_t ticks)
{
	struct timespec time;
	int64_t known, offset;

	ask_kernel(clock, &time);
	offset = time.tv_sec * BILLION + time.tv_nsec - __builtin_ia32_rdtsc() / TICKS_PER_NANOSECOND;
	/* A thread that was interrupted here must not set the monotonic clock back. */
	known = __atomic_load_n(&clocks[clock].offset, __ATOMIC_SEQ_CST);
	while ((clock == CLOCK_REALTIME || !known || known < offset) &&
	       !__atomic_compare_exchange_n(&clocks[clock].offset, &known, offset, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST))
		;
	__atomic_store_n(&clocks[clock].asked_at, ticks, __ATOMIC_SEQ_CST);
}

static int read_clock(int clock, struct timespec *time)
{
	uint64_t ticks = __builtin_ia32_rdtsc();
	int64_t now;

	if (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC)
		return ask_kernel(clock, time);
	if (ticks - __atomic_load_n(&clocks[clock].asked_at, __ATOMIC_SEQ_CST) > STALE_TICKS)
		refresh(clock, ticks);
	now = __atomic_load_n(&clocks[clock].offset, __ATOMIC_SEQ_CST);
	now += __builtin_ia32_rdtsc() / TICKS_PER_NANOSECOND;
	*time = (struct timespec){ now / BILLION, now % BILLION };
	return 0;
}

/* As much of a shared object as Go reads (runtime/vdso_linux.go). It is linked for where it lies: addresses are absolute. */
static struct image {
	Elf64_Ehdr header;
	Elf64_Phdr segments[2];
	Elf64_Dyn dynamic[5];
	Elf64_Sym symbols[2];
	Elf64_Verdef versions;
	/* One bucket and two links of the chain; the bucket leads to the only symbol. */
	uint32_t hash[5];
	char names[1 + sizeof(NAME)];
} image = {
	.header = { .e_phoff = offsetof(struct image, segments), .e_phnum = 2 },
	.segments = { { .p_type = PT_LOAD, .p_vaddr = (Elf64_Addr)&image },
		      { .p_type = PT_DYNAMIC, .p_offset = offsetof(struct image, dynamic) } },
	.dynamic = { { DT_SYMTAB, { (Elf64_Addr)image.symbols } },
		     { DT_VERDEF, { (Elf64_Addr)&image.versions } },
		     { DT_HASH, { (Elf64_Addr)image.hash } },
		     { DT_STRTAB, { (Elf64_Addr)image.names } } },
	.symbols[1] = { .st_name = 1, .st_info = ELF64_ST_INFO(STB_GLOBAL, STT_FUNC), .st_shndx = SHN_ABS,
			.st_value = (Elf64_Addr)read_clock },
	.versions = { .vd_flags = VER_FLG_BASE },
	.hash = { 1, 2, 1 },
	.names = "\0" NAME,
};

__attribute__((constructor)) static void replace_vdso(int argc, char **argv, char **environment)
{
	while (*environment++)
		;
	for (Elf64_auxv_t *entry = (Elf64_auxv_t *)environment; entry->a_type != AT_NULL; entry++)
		if (entry->a_type == AT_SYSINFO_EHDR)
			entry->a_un.a_val = (uint64_t)&image;
}
