"""A kind is given as a pair or as two strings."""

import pytest

from informers.kinds import DEPLOYMENT
from informers.objects.models import as_kind


@pytest.mark.parametrize("arguments", [[DEPLOYMENT], [("apps/v1", "Deployment")], ["apps/v1", "Deployment"]])
def test_all_forms_name_the_same_kind(arguments):
    assert as_kind(*arguments) == DEPLOYMENT


@pytest.mark.parametrize("arguments", [["v1"], [DEPLOYMENT, "Pod"], [("apps", "v1", "Deployment")], ["v1", 1]])
def test_other_forms_are_refused(arguments):
    with pytest.raises(TypeError, match="kind: expected a kind"):
        as_kind(*arguments)
