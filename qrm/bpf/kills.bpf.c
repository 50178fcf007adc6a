// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
/* Reports each victim of the OOM killer through a ring buffer. kills.py reads it. Run `make bpf` after a change. */
#include "kernel.h"

/* Must match _RECORD in kills.py. */
struct kill {
	__u64 cgroup_id; /* in the hierarchy of the memory controller; 0 if unknown */
	__u64 pid;
	char command[TASK_COMM_LEN];
};

struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, 1 << 16);
} kills SEC(".maps");

SEC("raw_tp/mark_victim")
int BPF_PROG(oom_kills, void *victim)
{
	struct kill kill = {};

	/* The change that added this field also made the argument a task. Before, it was a process ID. */
	if (bpf_core_field_exists(struct trace_event_raw_mark_victim, total_vm)) {
		struct task_struct *task = victim;
		struct css_set *set = BPF_CORE_READ(task, cgroups);
		struct cgroup_subsys_state *css = READ(css_of(set, CONTROLLER(memory)));

		kill.cgroup_id = BPF_CORE_READ(css, cgroup, kn, id);
		kill.pid = BPF_CORE_READ(task, tgid);
		BPF_CORE_READ_STR_INTO(&kill.command, task, comm);
	} else {
		kill.pid = (__u32)(long)victim;
	}
	bpf_ringbuf_output(&kills, &kill, sizeof(kill), 0);
	return 0;
}
