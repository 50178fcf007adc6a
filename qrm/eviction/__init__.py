"""Pod evictions. The kubelet often evicts pods before the kernel has to kill any, and ignores their OOM priorities."""
