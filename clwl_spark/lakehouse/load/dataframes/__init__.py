"""Take a job's own DataFrames of puts or topology, and return the outcomes of its puts.

A DataFrame of puts is stored in the same tables as a file of puts, without collecting it unless it
is small. Start with `user_frames`; the daily job calls it through `daily_frame`.
"""
