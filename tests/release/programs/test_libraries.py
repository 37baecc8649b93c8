"""Every code sample of the previous release's manual runs against today's server, with that release's library and with today's."""
import importlib

import pytest

from .library_builds import libraries  # noqa: F401
from .library_samples import CHECKS, SAMPLES
from .library_trial import Trial

CHECK_MODULES = [f"{__package__}.library_{kind}_checks" for kind in ("guide", "protocol", "framework", "hook")]
pytest.register_assert_rewrite(*CHECK_MODULES)
for module in CHECK_MODULES:
    importlib.import_module(module)


def cases():
    for check in CHECKS:
        for library in ("released", "current") if check.uses_library else ("",):
            yield pytest.param(check, library or "released", id="-".join(filter(None, [check.sample, check.variant, library])))


def test_every_sample_has_a_check():
    assert {check.sample for check in CHECKS} == set(SAMPLES)


@pytest.mark.parametrize("check, library", list(cases()))
def test_sample(check, library, libraries, start):  # noqa: F811
    with Trial(check.sample, libraries[library], start(*check.flags, amqp="127.0.0.1:0", test_clock=False), start) as trial:
        check.function(trial)
