"""Turn the rows that a slice's task receives into one row for each message.

The task receives two kinds of rows: a row of `hops` for each hop of a message, and a row with the
message's put options. The hops show which path the message took.

*Twins* are identical puts, which have the same KEY. Their hops are mixed up, and have to be divided
into paths again.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray

from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import FIRST_NAMES, MESSAGE_KEY
from clwl_spark.tables.counts import PATH_ID
from clwl_spark.tables.routing import OPTIONS

PUT: Final = "put_key"
"""The hash that a message's hops have in common with its row of `messages`."""
KEY: Final = "message_key"
"""The hash that a message's hops have in common. It is null in a row of options."""
HOP_HASH: Final = "hop_hash"
OWN_COLUMNS: Final = (*MESSAGE_KEY, *FIRST_NAMES)
"""These are set only on a first hop."""
_OPTIONS: Final = (c.GROUP_ID, c.LOGICAL_ORDER, c.RECORDED_ROUTE, *OPTIONS)
_PUT_ORDER: Final = (c.PUT_TIME, c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, PATH_ID, KEY)

PathHashes = Mapping[int, Sequence[int]]
"""By path, the hashes of its hops."""


def read_affected(hashes: PathHashes, rows: pa.Table) -> pa.Table:
    """Return the messages that are on one of the paths in `hashes`, in the order of their puts.

    They have KEY, PUT, OWN_COLUMNS, their path_id and their options.
    """
    # Only a hop has a KEY, and only a first hop has a queue manager.
    first_hops = rows.select([KEY, PUT, *OWN_COLUMNS]).filter(rows[c.QMGR].is_valid())
    keys, paths = _match_paths(hashes, rows.select([KEY, HOP_HASH]).drop_null())
    messages = first_hops.take(pc.index_in(keys, first_hops[KEY]))
    messages = messages.append_column(PATH_ID, pa.array(paths)).filter(messages[KEY].is_valid())
    messages = messages.sort_by([(name, "ascending") for name in _PUT_ORDER])

    # If several rows of options have the same PUT, nothing shows which belongs to which message. So
    # all get the greatest value of each option, as in `recount`.
    options = rows.select([PUT, *_OPTIONS]).filter(rows[KEY].is_null())
    options = options.group_by(PUT, use_threads=False).aggregate([(x, "max") for x in _OPTIONS])
    options = options.take(pc.index_in(messages[PUT], options[PUT]))
    for name in _OPTIONS:
        messages = messages.append_column(name, options[f"{name}_max"])
    return messages


def _match_paths(hashes: PathHashes, hops: pa.Table) -> tuple[pa.Array, NDArray[np.int64]]:
    """Return each message's KEY and path, if it has one: its hashes' sum, in whatever order."""
    key_numbers, keys = pd.factorize(hops[KEY].to_numpy())
    hop_hashes = hops[HOP_HASH].to_numpy()
    sums = np.zeros(len(keys), np.int64)
    np.add.at(sums, key_numbers, hop_hashes)

    path_by_sum = {np.array(hashes[path], np.int64).sum(): path for path in sorted(hashes)}
    # This is each sum's index in `path_by_sum`, or -1 if no path has it.
    path_numbers = pd.Index(list(path_by_sum)).get_indexer(pd.Index(sums))
    is_matched = path_numbers >= 0
    paths = np.array(list(path_by_sum.values()), np.int64)[path_numbers[is_matched]]

    # The other keys can be those of twins, whose hops add up to several paths.
    unmatched = hops.filter(~is_matched[key_numbers])
    hashes_by_key: dict[int, Counter[int]] = defaultdict(Counter)
    for key, hop_hash in as_tuples(unmatched):
        hashes_by_key[key][hop_hash] += 1
    twin_keys, twin_paths = np.fromiter(_separate_twins(hashes, hashes_by_key), (np.int64, 2)).T
    return pa.array(np.append(keys[is_matched], twin_keys)), np.append(paths, twin_paths)


def _separate_twins(
    hashes: PathHashes, hashes_by_key: Mapping[int, Counter[int]]
) -> Iterator[tuple[int, int]]:
    """Divide the mixed hops of twins into whole paths, and yield (KEY, path) for each twin.

    For example, the hops A, A, B and C are those of two twins with the paths A-B and A-C.

    `hashes_by_key` has, for the twins that share a KEY, how often each hop's hash occurs.
    """
    # Each path is listed under its smallest hash, so that only a few are tried for a key. Within a
    # list, the longer paths come first.
    paths_by_smallest_hash = defaultdict(list)
    for path in sorted(hashes, key=lambda path: (-len(hashes[path]), path)):
        paths_by_smallest_hash[min(hashes[path])].append((path, Counter(hashes[path])))
    for key, unassigned_hops in hashes_by_key.items():
        for hop_hash in sorted(unassigned_hops):
            for path, hops_of_path in paths_by_smallest_hash[hop_hash]:
                while hops_of_path <= unassigned_hops:  # All of the path's hops are still there.
                    unassigned_hops.subtract(hops_of_path)
                    yield key, path
