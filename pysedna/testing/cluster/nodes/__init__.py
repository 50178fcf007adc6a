"""Nodes without a kubelet. This package schedules pods, and implements the lifecycle of pods and containers."""
