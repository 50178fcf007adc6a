"""Utilities that all packages of this project share, and that know nothing about Kubernetes."""
