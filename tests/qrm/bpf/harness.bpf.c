// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
/*
 * Lets test_evaluator.py call the evaluator on a kernel without the hook, with real processes or made-up ones.
 * The test runs these programs with BPF_PROG_TEST_RUN, and refers to a process by its slot.
 * Run `make bpf` after a change.
 */
#define WITHOUT_HOOK
#include "../../../qrm/bpf/evaluator.bpf.c"

#define SLOTS 8
#define DEPTH 4

enum state { KILLED = 1, REAPED = 2, MAIN_THREAD_EXITED = 4, EXITED = 8 };
enum part {
	MAIN_THREAD, THREAD, SIGNAL, MM, CSS_SET, SEARCH,
	CSS, CGROUP = CSS + DEPTH, NODE = CGROUP + DEPTH, /* one of each per level */
	PARTS = NODE + DEPTH,
};

struct task_struct___family {
	struct list_head children, sibling;
} __attribute__((preserve_access_index));

/* Kernel memory for the structures that are made up. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, SLOTS * PARTS);
	__uint(key_size, 4);
	__uint(value_size, 1 << 14);
} memory SEC(".maps");

struct task_struct *processes[SLOTS]; /* slot 0 stays NULL */

#define PART(slot, part) ({ \
	__u32 key = (slot) * PARTS + (part); \
	void *found = bpf_map_lookup_elem(&memory, &key); \
	if (!found) \
		return -1; \
	found; \
})

struct process {
	__u64 slot, state;
	__s64 oom_score_adj, pages[NR_MM_COUNTERS];
	__u64 cgroups[DEPTH]; /* its own first */
};

SEC("raw_tp")
int make_up(struct process *process)
{
	__u64 slot = process->slot % SLOTS, state = process->state;
	struct cgroup_subsys_state *parent = NULL;

#pragma unroll
	for (int i = DEPTH - 1; i >= 0; i--) {
		struct cgroup_subsys_state *css = PART(slot, CSS + i);
		struct cgroup *cgroup = PART(slot, CGROUP + i);
		struct kernfs_node *node = PART(slot, NODE + i);

		node->id = process->cgroups[i];
		cgroup->kn = node;
		css->cgroup = cgroup;
		css->parent = parent;
		parent = css;
	}
	struct css_set *set = PART(slot, CSS_SET);
	*css_of(set, CONTROLLER(cpu)) = parent;

	struct mm_struct *mm = PART(slot, MM);
	*flags_of(mm) = state & REAPED ? 1UL << MMF_OOM_SKIP : 0;
#pragma unroll
	for (int i = 0; i < NR_MM_COUNTERS; i++)
		*page_counter_of(mm, i) = process->pages[i];

	struct signal_struct *signal = PART(slot, SIGNAL);
	signal->oom_mm = (void *)(state & KILLED); /* only compared with NULL */
	signal->oom_score_adj = process->oom_score_adj;

	struct task_struct *main_thread = PART(slot, MAIN_THREAD), *thread = PART(slot, THREAD);
	main_thread->signal = thread->signal = signal;
	main_thread->mm = state & (MAIN_THREAD_EXITED | EXITED) ? NULL : mm;
	main_thread->cgroups = state & MAIN_THREAD_EXITED ? NULL : set; /* the kernel does not move an exited thread */
	thread->mm = state & EXITED ? NULL : mm;
	thread->cgroups = set;
	signal->thread_head.next = &main_thread->thread_node;
	main_thread->thread_node.next = &thread->thread_node;
	thread->thread_node.next = &signal->thread_head;

	processes[slot] = main_thread;
	return 0;
}

/* Puts the youngest child of the calling thread into a slot. */
SEC("raw_tp")
int BPF_PROG(adopt, __u64 slot)
{
	struct task_struct___family *caller = (void *)bpf_get_current_task();
	void *youngest = BPF_CORE_READ(caller, children.prev);

	processes[slot % SLOTS] = youngest - bpf_core_field_offset(struct task_struct___family, sibling);
	return 0;
}

SEC("raw_tp")
int BPF_PROG(ask, __u64 slot, __u64 chosen, __u64 total_pages)
{
	struct oom_control *oc = PART(0, SEARCH);

	oc->chosen = processes[chosen % SLOTS];
	oc->totalpages = total_pages;
	return evaluate(processes[slot % SLOTS], oc);
}

/* Only loaded. The verifier knows the types of the hook's arguments, as it does for this tracepoint. */
SEC("tp_btf/sched_process_fork")
int BPF_PROG(typed_arguments, struct task_struct *task, void *oc)
{
	evaluate(task, oc);
	return 0;
}
