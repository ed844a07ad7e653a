"""The seed of the random tests. It is fixed, unless CLWL_SEED sets another, as `make soak` does."""

import os
from typing import Final

DEFAULT_SEED: Final = 1
SEED: Final = int(os.environ.get("CLWL_SEED", DEFAULT_SEED))
CASES: Final = int(os.environ.get("CLWL_CASES", "30"))
"""How many random clusters a comparison draws. An expensive one draws a fraction of them."""
