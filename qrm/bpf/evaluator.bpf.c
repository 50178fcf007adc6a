// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
/*
 * Chooses the victim of the OOM killer: the process with the lowest priority, and among equal ones the one that the
 * kernel would choose. A process without a priority is given one; see default_priority().
 * evaluator.py loads this program. Run `make bpf` after a change.
 */
#include "kernel.h"

/* What the hook may return. 1 would end the search without a victim. */
enum verdict { KERNEL_DECIDES = 0, SKIP = 2, SELECT = 3 };

#define LOWEST (-__LONG_MAX__) /* below the priority of every pod */
#define MAX_DEPTH 16 /* how many cgroups are searched for an entry: containers may have cgroups inside */
#define MAX_THREADS 8 /* how many threads are searched for memory */

const volatile __u64 page_size; /* set by the loader */

/* The loader replaces this map with the pinned one. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 1);
	__type(key, __u64);   /* the ID of a cgroup of the controller cpu, as in Katalyst */
	__type(value, __s64); /* its priority */
} oom_priority SEC(".maps");

/* The node's highest priority, under the key 0. Katalyst's tools expect only containers in the map above. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 1);
	__type(key, __u64);
	__type(value, __s64);
} oom_highest SEC(".maps");

/*
 * Like find_lock_task_mm(): a process whose main thread has exited keeps its memory through its other threads.
 *
 * An unprivileged process can keep any number of exited threads in its list, by having another process trace them. So
 * if the search reaches its limit while some thread still runs, the result is `task` itself, although it has no memory.
 */
static __noinline struct task_struct *thread_with_memory(struct task_struct *task)
{
	struct signal_struct *signal = BPF_CORE_READ(task, signal);
	struct list_head *head = &signal->thread_head, *node = BPF_CORE_READ(head, next);

	for (int i = 0; i < MAX_THREADS && node && node != head; i++) {
		struct task_struct *thread = (void *)node - bpf_core_field_offset(struct task_struct, thread_node);

		if (BPF_CORE_READ(thread, mm))
			return thread;
		node = BPF_CORE_READ(node, next);
	}
	return node && node != head && BPF_CORE_READ(signal, live.counter) > 0 ? task : NULL;
}

/*
 * A process without a priority counts as the node's highest priority, but as at most 0 once its points reach a tenth of
 * the memory. So a small daemon does not die in place of a pod, and a leak does not wait behind the important pods.
 */
static __noinline long default_priority(long points, unsigned long total_pages)
{
	__u64 key = 0;
	__s64 *entry = bpf_map_lookup_elem(&oom_highest, &key);
	long highest = entry ? *entry : 0;

	return points >= (long)(total_pages / 10) && highest > 0 ? 0 : highest;
}

/*
 * The entry of the thread's cgroup, or of the nearest ancestor that has one. With a user namespace, an unprivileged
 * process can nest cgroups without end. So if the search reaches its limit, the process gets the lowest priority.
 */
static __noinline long priority(struct task_struct *thread, long points, unsigned long total_pages)
{
	struct css_set *set = BPF_CORE_READ(thread, cgroups);
	struct cgroup_subsys_state *css = READ(css_of(set, CONTROLLER(cpu)));

	for (int i = 0; i < MAX_DEPTH && css; i++) {
		__u64 id = BPF_CORE_READ(css, cgroup, kn, id);
		__s64 *entry = bpf_map_lookup_elem(&oom_priority, &id);

		if (entry)
			return *entry;
		css = BPF_CORE_READ(css, parent);
	}
	return css ? LOWEST : default_priority(points, total_pages);
}

/* A process that has hidden its memory from thread_with_memory() counts as using all pages, so hiding gains nothing. */
static __noinline long used_pages(struct task_struct *thread, unsigned long total_pages)
{
	struct mm_struct *mm = BPF_CORE_READ(thread, mm);
	long pages = mm ? BPF_CORE_READ(mm, pgtables_bytes.counter) / page_size : total_pages;

	for (int i = 0; mm && i < NR_MM_COUNTERS; i++)
		pages += READ(page_counter_of(mm, i));
	return pages;
}

/*
 * Like oom_badness(): the pages in use, plus oom_score_adj thousandths of all pages. oc->chosen_points is of no use,
 * because the kernel does not compute it for a process that a program selects.
 */
static __noinline long badness(struct task_struct *thread, unsigned long total_pages)
{
	return used_pages(thread, total_pages) + BPF_CORE_READ(thread, signal, oom_score_adj) * (long)(total_pages / 1000);
}

/* Whether `task` replaces the process that was chosen so far. */
static __always_inline enum verdict evaluate(struct task_struct *task, struct oom_control *oc)
{
	struct task_struct *chosen = BPF_CORE_READ(oc, chosen);
	unsigned long total_pages = BPF_CORE_READ(oc, totalpages);

	if (BPF_CORE_READ(task, signal, oom_mm))
		return KERNEL_DECIDES; /* already killed: the kernel waits for it, or moves on */
	if (BPF_CORE_READ(task, signal, oom_score_adj) == OOM_SCORE_ADJ_MIN)
		return SKIP;

	task = thread_with_memory(task);
	if (!task) /* it is exiting; if nothing else was found, the kernel checks all its threads */
		return chosen ? SKIP : KERNEL_DECIDES;
	if (READ(flags_of(BPF_CORE_READ(task, mm))) & 1UL << MMF_OOM_SKIP)
		return SKIP; /* the kernel has freed its memory already, or cannot */

	if (!chosen)
		return SELECT;
	chosen = thread_with_memory(chosen);
	if (!chosen) /* it has exited since, and only it was compared with the earlier processes; the kernel searches again */
		return SKIP;

	long our_points = badness(task, total_pages), ours = priority(task, our_points, total_pages);
	long their_points = badness(chosen, total_pages), theirs = priority(chosen, their_points, total_pages);

	if (ours == theirs)
		return our_points >= their_points ? SELECT : SKIP;
	return ours < theirs ? SELECT : SKIP;
}

#ifndef WITHOUT_HOOK /* the tests call evaluate() on kernels that have no hook */
SEC("fmod_ret/bpf_oom_evaluate_task")
int BPF_PROG(oom_evaluator, struct task_struct *task, struct oom_control *oc)
{
	return evaluate(task, oc);
}
#endif
