"""Evictions: the kubelet ends pods before the kernel has to kill any, and it does not know their OOM priorities."""
