"""Numbers for values that come again and again, batch after batch; no Spark."""

import numpy as np
import pandas as pd
from numpy.typing import NDArray


class Numbering:
    """Numbers, from 0 on, of the distinct whole numbers that were asked for; `len` says how many.

    What is met together for the first time is numbered in its own order.
    """

    def __init__(self) -> None:
        """None yet."""
        self._known = pd.Index([], dtype=np.int64)

    def __len__(self) -> int:
        return len(self._known)

    def of(self, values: NDArray[np.int64]) -> NDArray[np.int64]:
        """(values,) their numbers; values without one get the next."""
        numbers: NDArray[np.int64] = self._known.get_indexer(pd.Index(values))
        is_new = numbers < 0
        if is_new.any():
            at, new = pd.factorize(values[is_new], sort=True)
            numbers[is_new] = len(self._known) + at
            self._known = pd.Index(np.concatenate([self._known, new]))
        return numbers
