/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * The parts of the kernel's types that the programs read, in place of a generated vmlinux.h.
 *
 * Only names matter here. libbpf looks up the real offsets and values in the running kernel when it loads a program
 * (CO-RE), and ignores a suffix that starts with three underscores.
 *
 * Name only structures that every kernel has. libbpf searches modules for the others, which needs CAP_SYS_ADMIN in
 * its older versions.
 */
#pragma once

typedef unsigned char __u8;
typedef unsigned short __u16, __be16;
typedef unsigned int __u32, __be32, __wsum;
typedef unsigned long long __u64;
typedef int __s32;
typedef long long __s64;

#include <bpf/bpf_helpers.h>
#include <bpf/bpf_core_read.h>
#include <bpf/bpf_tracing.h>

/* The kernel lets only programs with a GPL-compatible licence read its memory, and Apache-2.0 is not on its list. */
char LICENSE[] SEC("license") = "GPL";

enum { BPF_MAP_TYPE_HASH = 1, BPF_MAP_TYPE_ARRAY = 2, BPF_MAP_TYPE_RINGBUF = 27 };
enum cgroup_subsys_id { cpu_cgrp_id, memory_cgrp_id };

#define OOM_SCORE_ADJ_MIN (-1000)
#define MMF_OOM_SKIP 21
#define NR_MM_COUNTERS 4 /* file, anonymous, swapped and shared pages */
#define TASK_COMM_LEN 16

#pragma clang attribute push(__attribute__((preserve_access_index)), apply_to = record)

typedef struct {
	int counter;
} atomic_t;

typedef struct {
	__s64 counter;
} atomic_long_t;

struct percpu_counter {
	__s64 count;
};

struct list_head {
	struct list_head *next, *prev;
};

struct kernfs_node {
	__u64 id;
};

struct cgroup {
	struct kernfs_node *kn;
};

struct cgroup_subsys_state {
	struct cgroup *cgroup;
	struct cgroup_subsys_state *parent;
};

struct css_set {
	struct cgroup_subsys_state *subsys[1];
};

struct mm_struct {
	atomic_long_t pgtables_bytes;
	struct percpu_counter rss_stat[NR_MM_COUNTERS];
	unsigned long flags;
};

struct mm_struct___atomic_rss { /* before Linux 6.2 */
	struct {
		atomic_long_t count[NR_MM_COUNTERS];
	} rss_stat;
};

struct mm_struct___flags_bitmap { /* since Linux 6.18 */
	struct {
		unsigned long first_word;
	} flags;
};

struct signal_struct {
	atomic_t live; /* the number of threads that have not begun to exit */
	struct list_head thread_head;
	struct mm_struct *oom_mm;
	short oom_score_adj;
};

struct task_struct {
	int tgid;
	char comm[TASK_COMM_LEN];
	struct mm_struct *mm;
	struct signal_struct *signal;
	struct css_set *cgroups;
	struct list_head thread_node;
};

struct oom_control {
	struct task_struct *chosen;
	unsigned long totalpages;
};

struct trace_event_raw_mark_victim {
	unsigned long total_vm;
};

#pragma clang attribute pop

/* The value at a kernel address, or 0 if it cannot be read. */
#define READ(address) ({ \
	typeof(*(address)) value; \
	bpf_probe_read_kernel(&value, sizeof(value), address); \
	value; \
})

#define CONTROLLER(name) bpf_core_enum_value(enum cgroup_subsys_id, name##_cgrp_id)

/* The next three return the address of a field whose place or type depends on the kernel. */

static __always_inline struct cgroup_subsys_state **css_of(struct css_set *set, long controller)
{
	return (void *)set + bpf_core_field_offset(struct css_set, subsys) + controller * sizeof(void *);
}

static __always_inline unsigned long *flags_of(struct mm_struct *mm)
{
	if (bpf_core_field_exists(struct mm_struct, flags))
		return (void *)mm + bpf_core_field_offset(struct mm_struct, flags);
	return (void *)mm + bpf_core_field_offset(struct mm_struct___flags_bitmap, flags);
}

static __always_inline long *page_counter_of(struct mm_struct *mm, long index)
{
	if (bpf_core_field_exists(struct mm_struct___atomic_rss, rss_stat.count))
		return (void *)mm + bpf_core_field_offset(struct mm_struct___atomic_rss, rss_stat.count) +
		       index * sizeof(long);
	return (void *)mm + bpf_core_field_offset(struct mm_struct, rss_stat[0].count) +
	       index * bpf_core_type_size(struct percpu_counter);
}
