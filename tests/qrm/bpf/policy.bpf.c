// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
/* Stands in for a user's OOM policy. It shows that it runs by making entry 1 negative when a thread is renamed. */
#include "../../../qrm/bpf/kernel.h"

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 1);
	__type(key, __u64);
	__type(value, __s64);
} oom_priority SEC(".maps");

SEC("raw_tp/task_rename")
int policy(void *context)
{
	__u64 key = 1;
	__s64 *entry = bpf_map_lookup_elem(&oom_priority, &key);

	if (entry && *entry > 0)
		*entry = -*entry;
	return 0;
}
