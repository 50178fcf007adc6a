"""Code that all servers share: address parsing, certificates, and limits on connections, memory and time.

Without a NetworkPolicy, any pod can connect to these servers, so each server limits what its clients can occupy:

========================== ======== ============================ ================== ===================
limit                      webhooks health, metrics, status page Sedna's edge nodes embedded API server
========================== ======== ============================ ================== ===================
open connections           128      256                          5,000              4,096
request headers            32 KiB   32 KiB                       32 KiB             32 KiB
request body               20 MiB   not read                     1 MiB              3 MiB
one WebSocket message                                            4 MiB
one decoded JSON document  32 MiB                                16 MiB             64 MiB
buffers of all connections 24 MiB   8 MiB                        32 MiB             128 MiB
time to send a request     10 s     5 s                          20 s               30 s
========================== ======== ============================ ================== ===================

A server is also full if 512 requests or responses are in transit or queued, and a low ``ulimit -n`` can reduce the
number of connections. A full server closes unfinished requests and responses, and begins with the IP address that has
the most of them. At the limit on buffers, it closes the connection with the most data. Compressed request bodies are
rejected. Some servers have further limits:

- The webhook server handles 32 AdmissionReviews at a time for each path. Reviews over 64 KiB, or over 512 KiB when
  decoded, share one thread for all paths.
- The embedded cluster accepts 256 connections per port of a Service, and per kubelet API of a process node.
- The memory plugin for Katalyst, which is a gRPC server, accepts 64 connections, 100 concurrent calls and 1 MiB per
  message. Only the owner of its Unix socket can connect.

docs/concepts/threat-model.md describes the risks that remain.

Only `pysedna.serving.http` needs aiohttp, and only `pysedna.serving.certificates` needs cryptography.
"""
