"""Decide which of a load's puts the lake already has, and which it cannot tell from stored ones.

It takes the new rows and the stored puts of their period, and stores only `load_problems`. Start
with `overlap`, which skips the puts whose message ID is stored. `unclear_puts` finds those that no
ID explains, so that the user has to state what they are.
"""
