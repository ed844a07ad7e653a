"""What decides the random worlds of a run: a new number each time, or CLWL_SEED."""

import os
import random
from typing import Final

SEED: Final = int(os.environ.get("CLWL_SEED", random.SystemRandom().randrange(10**6)))
