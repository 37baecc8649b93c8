"""The protocol matrix."""
import pytest

pytest.register_assert_rewrite("matrix.cell", "matrix.features")
