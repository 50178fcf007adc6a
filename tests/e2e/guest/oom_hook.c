// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
/*
 * Gives the guest's kernel the hook bpf_oom_evaluate_task, as we read the patch of 2023. Never load it anywhere else:
 * it replaces a function of the OOM killer, and needs an x86-64 processor that does not enforce IBT.
 *
 * A kprobe diverts each call of oom_evaluate_task to evaluate(), which asks the hook first. Without a BPF program on
 * the hook, the kernel decides as before. The module cannot be unloaded.
 */
#include <linux/btf.h>
#include <linux/btf_ids.h>
#include <linux/dmi.h>
#include <linux/kprobes.h>
#include <linux/module.h>
#include <linux/oom.h>
#include <linux/sched/task.h>

enum answer { KERNEL_DECIDES = 0, SKIP = 2, CHOOSE = 3 };

__bpf_hook_start();
__weak noinline int bpf_oom_evaluate_task(struct task_struct *task, struct oom_control *oc)
{
	return KERNEL_DECIDES;
}
__bpf_hook_end();

BTF_SET8_START(hook_ids)
BTF_ID_FLAGS(func, bpf_oom_evaluate_task)
BTF_SET8_END(hook_ids)
static const struct btf_kfunc_id_set hook_set = { .owner = THIS_MODULE, .set = &hook_ids };

static int (*original)(struct task_struct *task, void *oc);
static bool in_original; /* oom_lock serializes the callers */

static int evaluate(struct task_struct *task, struct oom_control *oc)
{
	int result;

	if (is_global_init(task) || task->flags & PF_KTHREAD)
		return 0;

	switch (bpf_oom_evaluate_task(task, oc)) {
	case SKIP:
		return 0;
	case CHOOSE:
		if (oc->chosen)
			put_task_struct(oc->chosen);
		oc->chosen = get_task_struct(task);
		oc->chosen_points = 0;
		return 0;
	default:
		in_original = true;
		result = original(task, oc);
		in_original = false;
		return result;
	}
}

static int divert(struct kprobe *probe, struct pt_regs *regs)
{
	if (in_original)
		return 0;
	regs->ip = (unsigned long)evaluate;
	return 1;
}

/* A probe with a post-handler is never optimized into a jump, which would ignore the new instruction pointer. */
static void keep_unoptimized(struct kprobe *probe, struct pt_regs *regs, unsigned long flags)
{
}

static struct kprobe probe = {
	.symbol_name = "oom_evaluate_task",
	.pre_handler = divert,
	.post_handler = keep_unoptimized,
};

static int __init start(void)
{
	int error;

	if (!dmi_match(DMI_PRODUCT_NAME, "pysedna-e2e"))
		return -ENODEV;
	error = register_btf_fmodret_id_set(&hook_set) ?: register_kprobe(&probe);
	original = (void *)probe.addr;
	return error;
}
module_init(start);

MODULE_DESCRIPTION("The hook bpf_oom_evaluate_task, for tests");
MODULE_LICENSE("GPL");
