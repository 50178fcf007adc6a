"""Nodes without a kubelet: choosing one for a pod, and the lifecycle of pods and their containers."""
