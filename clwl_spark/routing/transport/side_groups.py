"""Send a stream's large blocks to their bucket's task, but in groups of their own.

`applyInPandasWithState` copies a whole group into one buffer of at most 2 GiB. So each large block
travels in a *side group*, whose key has the same hash as its bucket's and sorts before it. Spark
sends both to one task, side groups first, whatever the number of partitions. The task keeps their
blocks on disk until the bucket's own group arrives with the state.

Spark cannot change the hash (Murmur3 with seed 42) without breaking all streaming checkpoints. Even
so, a batch is committed only if every block has reached its bucket.

A side key is: a mark, `part.attempt`, a blank, the bucket, a mark, blanks up to a multiple of four
bytes, and four bytes that steer the hash to the bucket's.
"""

import struct
from functools import lru_cache
from typing import Final

_MARK: Final = "\x01"
"""Sorts before any character of a bucket's name."""
_WORD_BYTES: Final = 4
_WORD_BITS: Final = 32
_MASK: Final = 2**_WORD_BITS - 1
_SEED: Final = 42
# The constants of Murmur3.
_C1: Final = 0xCC9E2D51
_C2: Final = 0x1B873593
_C3: Final = 0xE6546B64


@lru_cache(maxsize=4096)
def side_key(bucket: str, part: int) -> str:
    """Return a key that Spark sends to the same partition as `bucket`, but sorts before it."""
    # Murmur3 ends by mixing its state with the length. If that is equal, so is the hash.
    name = bucket.encode()
    target = _murmur_state(name) ^ len(name)
    attempt = 0
    while True:  # The key must be valid text, and one ending in 16 is ASCII.
        start = f"{_MARK}{part}.{attempt} {bucket}{_MARK}".encode()
        start += b" " * (-len(start) % _WORD_BYTES)
        key_length = len(start) + _WORD_BYTES
        ending = _murmur_preimage(_murmur_state(start), target ^ key_length)
        if ending.isascii():
            return (start + ending).decode()
        attempt += 1


def bucket_of_side_key(key: str) -> str | None:
    """Return the bucket that a `side_key` was made for; None if this is not a side key."""
    if not key.startswith(_MARK):
        return None
    _, _, after_part = key[:-_WORD_BYTES].partition(" ")
    bucket, _, _ = after_part.rpartition(_MARK)
    return bucket


def _murmur_state(data: bytes) -> int:
    """Return Murmur3's state before its last step. Spark takes each trailing byte as a word."""
    whole_words, trailing_bytes = divmod(len(data), _WORD_BYTES)
    state = _SEED
    for word in struct.unpack(f"<{whole_words}i{trailing_bytes}b", data):
        scrambled = _rotate_left(word * _C1, 15) * _C2
        state = (_rotate_left(state ^ scrambled, 13) * 5 + _C3) & _MASK
    return state


def _murmur_preimage(before: int, after: int) -> bytes:
    """Return the word that takes Murmur3 from one state to another, by undoing its two steps."""
    scrambled = _rotate_right(_divide(after - _C3, 5), 13) ^ before
    word = _divide(_rotate_right(_divide(scrambled, _C2), 15), _C1)
    return word.to_bytes(_WORD_BYTES, "little")


def _rotate_left(word: int, bits: int) -> int:
    word &= _MASK
    return (word << bits | word >> (_WORD_BITS - bits)) & _MASK


def _rotate_right(word: int, bits: int) -> int:
    return _rotate_left(word, _WORD_BITS - bits)


def _divide(word: int, odd_factor: int) -> int:
    """Undo the multiplication of a 32-bit word by an odd number."""
    inverse = pow(odd_factor, -1, _MASK + 1)
    return word * inverse & _MASK
