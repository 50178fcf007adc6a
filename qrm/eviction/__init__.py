"""Pod evictions. The kubelet often evicts pods before the kernel's OOM killer runs, and it ignores OOM priorities."""
