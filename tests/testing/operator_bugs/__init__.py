"""Twelve bugs of real operators, drawn by rule, each modelled as a small controller with its correction.

The lists are docs/bugs.md of sieve-project/sieve at 763cd38e, and the first table in bugs.md of xlab-uiuc/acto at
c829c25d. Rows that had been modelled before are dropped, which leaves N = 37 and N = 41. They are numbered from 0, and
the sample is the rows floor((i + 1/2) * N / n) for i < n, with n = 5 for Sieve and n = 7 for Acto. The rule was fixed
before the lists were read. If a report cannot be read or modelled, the next row takes its place. Three were skipped:

- yugabyte/yugabyte-operator#43 depends on the files of the real database.
- cockroachdb/cockroach-operator#919 was not available.
- golang/go#53958 is not a bug of an operator.

The models are our reductions of the reports, and were written without regard to what `assert_converges` finds.
"""

from tests.testing.operator_bugs import acto, sieve
from tests.testing.operator_bugs.common import Bug

__all__ = ["BUGS", "Bug"]

BUGS: list[Bug] = [*sieve.BUGS, *acto.BUGS]
