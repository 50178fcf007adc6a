"""How models and data get to a node. The program that downloads them is `pysedna.sedna.downloader`.

- `containers` builds the init containers that run that program.
- `resources` gives those containers the privileges and the resources of their worker.
- `download_pods` builds a pod of such containers, which prepares a node while the old worker is still running.
- `results` reads the outcome from the status of a pod.
"""
