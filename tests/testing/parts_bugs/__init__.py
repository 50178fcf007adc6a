"""Three controllers of kube-controller-manager made of parts, and twelve publicly fixed bugs that are planted in them.

The bugs come from a similarity search in a stored copy of GitHub's issues and pull requests, which returns up to twelve
hits for a query. These queries and the rule were fixed before any hit was read:

1. fix controller event handler informer
2. controller workqueue requeue fix
3. fix controller stale informer cache
4. fix controller sync error handling
5. fix controller enqueue on update or delete
6. fix bug in kube-controller-manager controller sync logic

The sample has the first two qualifying hits of each query, and then the further ones in order. That gave six bugs, so
the queries were repeated with the prefix "kubernetes pull request". A hit qualifies if it is a merged fix of the logic
in the handlers, the worker or the sync function of a controller that uses client-go's informers and queues, and if the
fault has a visible effect in one of the ports. At most two bugs share a mechanism.

Features, clean-ups, unmerged changes, other languages, reconcilers of controller-runtime, and fixes of data races,
speed or logging do not qualify. The following hits came close, and were skipped:

- scylladb/scylla-operator#2492 needs generated names, and the objects of the ports have fixed names.
- kubernetes-sigs/kro#117, koderover/zadig#3768 and kubernetes/kubernetes#128179 concern the setup of a controller.
- kubermatic/machine-controller#603 would be the third error that causes no retry.
- cert-manager/cert-manager#1119, kubeedge/kubeedge#1460, kubermatic/kubermatic#3084, knative/serving#1862 and
  kubernetes/kubernetes#1609 say too little about the fault.

Each planted bug is a model's reduction of the text of a thread, not of its diff, and none of the fixes concerned one of
the three controllers. They were written without regard to what `assert_converges` finds.
"""

from tests.testing.parts_bugs.bugs import BUGS, PORTS, Bug, Port

__all__ = ["BUGS", "PORTS", "Bug", "Port"]
